package replica

import "github.com/troupe-mq/troupe/raft"

// Resign forces an election that this replica does not contest. It is ignored unless the replica is
// a stalled leader. See raft.Replica.Resign.
type Resign struct{}

// stallTicks is the time without progress after which a leader is stalled.
const stallTicks = 2 * raft.HeartbeatTicks

// applyProgress records the last tick at which the replica applied an entry or had none to apply.
type applyProgress struct{ applied, tick uint64 }

// IsStalled reports whether the replica is a leader with pending entries that has not applied any
// entry recently. This includes a new leader that cannot commit its first entry.
func (r *Ref) IsStalled() bool { return r.stalled.Load() }

// updateStalled publishes the result of IsStalled at the end of a mailbox batch.
func (a *Actor) updateStalled() {
	s := &a.status
	isWaiting := a.fatalErr == nil && s.Role == raft.Leader && s.Applied != s.Last
	madeProgress := s.Applied != a.progress.applied
	if !isWaiting || madeProgress {
		a.progress = applyProgress{applied: s.Applied, tick: a.ticks}
	}

	a.ref.stalled.Store(a.ticks-a.progress.tick >= stallTicks)
}

func (a *Actor) resignIfStalled() {
	if a.ref.IsStalled() {
		a.replica.Resign()
		a.announceStepDown()
	}
}
