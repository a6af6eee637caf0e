package leadership

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage"
)

// Each transfer is counted once, and its duration is measured from the first attempt.
func TestTransferTracker(t *testing.T) {
	start := time.Unix(0, 0)
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
	h := transferTracker{pending: make(map[storage.RaftGroupID]time.Time)}
	done := map[storage.RaftGroupID]bool{}
	poll := func(ms int) { h.recordCompleted(at(ms), func(s storage.RaftGroupID) bool { return done[s] }) }
	for s := range storage.RaftGroupID(3) {
		h.recordStart(s, at(0))
	}
	poll(5)
	done[0] = true
	poll(10)
	poll(20)
	h.recordStart(1, at(500)) // retry
	done[1] = true
	poll(530)
	if h.completed != 2 || h.maxDuration != 530*time.Millisecond || len(h.pending) != 1 {
		t.Errorf("got %d completed, max %s, %d pending; want 2, 530ms, 1", h.completed, h.maxDuration, len(h.pending))
	}
	done[2] = true
	poll(600)
	if h.completed != 3 || h.maxDuration != 600*time.Millisecond || len(h.pending) != 0 {
		t.Errorf("got %d completed, max %s, %d pending; want 3, 600ms, 0", h.completed, h.maxDuration, len(h.pending))
	}
}
