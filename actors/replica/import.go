package replica

import (
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/partition"
)

// Import requests that the leader append batches at their original offsets, or begin or end an
// import.
type Import struct {
	partition.ImportRequest
	Epoch int32 // expected leader epoch
	// Done is called exactly once, with nil after the published view includes the result. After
	// NOT_LEADER_OR_FOLLOWER, any prefix of the request may be committed. Done must not block.
	Done func(*protocol.Error)
}

func (i *Import) stage(c *partitionHandler) {
	if i.Epoch != c.epoch {
		i.reject(notLeader(0))
		return
	}
	if len(i.Batches) > 0 && c.hasDiskSpace != nil && !c.hasDiskSpace() {
		i.reject(ErrDiskFull)
		return
	}

	at, err := c.machine.StageImport(i.ImportRequest, c.now())
	if err != nil {
		i.reject(err)
		return
	}

	clear(c.verifier.owners) // Imported batches can reuse the IDs of local producers.
	c.compactionEntries = append(c.compactionEntries, pendingCompactionEntry{position: at, done: i.Done})
}

func (i *Import) reject(cause *protocol.Error) { i.Done(cause) }

// OnUndelivered implements actors.Request.
func (i *Import) OnUndelivered() { i.reject(notLeader(0)) }
