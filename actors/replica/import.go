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

func (i *Import) stage(p *partitionHandler) {
	if i.Epoch != p.epoch {
		i.reject(notLeader(0))
		return
	}
	if len(i.Batches) > 0 && p.hasDiskSpace != nil && !p.hasDiskSpace() {
		i.reject(ErrDiskFull)
		return
	}

	at, err := p.machine.StageImport(i.ImportRequest, p.now())
	if err != nil {
		i.reject(err)
		return
	}

	clear(p.verifier.owners) // Imported batches can reuse the IDs of local producers.
	p.compactionEntries = append(p.compactionEntries, pendingCompactionEntry{position: at, done: i.Done})
}

func (i *Import) reject(cause *protocol.Error) { i.Done(cause) }

// OnUndelivered implements actors.Request.
func (i *Import) OnUndelivered() { i.reject(notLeader(0)) }
