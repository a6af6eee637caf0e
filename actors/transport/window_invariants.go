package transport

import (
	"fmt"

	"github.com/troupe-mq/troupe/storage/invariants"
)

// unlock releases w.mu after a change, and asserts the invariants of the window and its permits.
func (w *Window) unlock() {
	if !invariants.Enabled() {
		w.mu.Unlock()
		return
	}

	// A panic with the mutex held would block the node's shutdown.
	err := w.checkLocked()
	w.mu.Unlock()
	if err != nil {
		invariants.Failf("send window: %v", err)
	}
}

// checkLocked returns the first violated invariant, or nil.
func (w *Window) checkLocked() error {
	q := &w.permits
	waiting := q.urgent.Len() + q.ordinary.Len()

	// The last permit is granted while the others reserve less than the limit.
	isOvercommitted := int64(q.outstanding-1)*w.permitBytes() >= w.backlogQueueLimit()

	switch {
	case w.acked < 0 || w.acked > w.sent:
		return fmt.Errorf("%d bytes are credited, but %d were sent", w.acked, w.sent)
	case q.outstanding < 0 || (isOvercommitted && !w.closed):
		return fmt.Errorf("%d permits are outstanding", q.outstanding)
	case q.queuedBytes < 0:
		return fmt.Errorf("%d bytes of backlog are queued", q.queuedBytes)
	case waiting > 0 && w.canGrantLocked():
		return fmt.Errorf("%d permits wait although the link has room", waiting)
	case len(q.parked) > 0 && w.closed:
		return fmt.Errorf("%d Raft groups have parked permits although the window is closed", len(q.parked))
	}

	for raftGroup := range q.parked {
		if appends := q.queuedAppends[raftGroup]; appends <= 0 {
			return fmt.Errorf("permits of Raft group %d are parked behind %d appends", raftGroup, appends)
		}
	}
	return nil
}
