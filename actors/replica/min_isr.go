package replica

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft"
)

// minISRWaits delays the responses to committed appends until min.insync.replicas voters have
// fsynced them.
//
// A commit needs only a majority, and the other members of the ISR may lag. Counting the ISR before
// the append therefore does not prove that enough copies exist. The wait also slows producers to the
// pace of the followers that they require, which keeps those followers in the ISR.
//
// Every wait ends: a follower that does not receive the entry leaves the ISR.
type minISRWaits struct {
	replica *raft.Replica
	waiting []committedAppend // ascending by index
}

// committedAppend is an append whose records are in the log at or before index.
type committedAppend struct {
	pendingAppend
	index uint64
}

// acknowledge completes a committed append as soon as it has enough copies. applied is the index of
// the last applied entry. It stands in for the append's own entry, which is unknown for a duplicate.
func (w *minISRWaits) acknowledge(p pendingAppend, applied uint64) {
	if p.onCommitted != nil {
		p.onCommitted()
	}

	committed := committedAppend{pendingAppend: p, index: applied}
	completed := w.tryComplete(committed)
	if !completed {
		w.waiting = append(w.waiting, committed)
	}
}

// advance completes the appends whose outcome is now known.
func (w *minISRWaits) advance() {
	for len(w.waiting) > 0 {
		completed := w.tryComplete(w.waiting[0])
		if !completed {
			return
		}

		w.waiting[0] = committedAppend{}
		w.waiting = w.waiting[1:]
	}
}

// tryComplete responds to an append unless it must wait, and reports whether it responded.
func (w *minISRWaits) tryComplete(a committedAppend) bool {
	hasEnoughCopies := a.minISR <= 1 || w.replica.DurableCopies(a.index) >= a.minISR
	if hasEnoughCopies {
		a.done(a.result)
		return true
	}

	if inSync := len(w.replica.InSync()); inSync < a.minISR {
		a.fail(protocol.Errorf(kerr.NotEnoughReplicasAfterAppend,
			"the records are committed, but %d replicas are in sync and min.insync.replicas is %d",
			inSync, a.minISR))
		return true
	}
	return false
}

// failAll fails all waiting appends after a loss of leadership. Their records remain committed.
func (w *minISRWaits) failAll(cause *protocol.Error) {
	for _, a := range w.waiting {
		a.fail(cause)
	}
	w.waiting = nil
}
