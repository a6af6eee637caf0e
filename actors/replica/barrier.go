package replica

import "github.com/troupe-mq/troupe/protocol"

// Barrier waits until the leader of Epoch has committed its entire log, including all earlier
// requests. A rejected append may follow uncommitted appends, so a caller that reads the log to
// determine their outcome must use a Barrier first.
type Barrier struct {
	Epoch int32
	// Done is called exactly once, with nil after the published view includes those entries. It
	// must not block.
	Done func(*protocol.Error)
}

func (b *Barrier) stage(handler *partitionHandler) {
	if b.Epoch != handler.epoch {
		b.reject(notLeader(0))
		return
	}

	until := handler.machine.StagedEnd()
	if until <= handler.machine.HighWatermark() {
		b.Done(nil)
		return
	}

	handler.awaitCommit(pendingAppend{until: until, done: func(a AppendResult) { b.Done(a.Err) }})
}

func (b *Barrier) reject(cause *protocol.Error) { b.Done(cause) }
