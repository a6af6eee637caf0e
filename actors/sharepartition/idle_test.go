package sharepartition

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The actor of an unused partition stops once its records are acknowledged, even if the member
// stays.
func TestUnusedActorStops(t *testing.T) {
	d := newTestHost(t)
	d.produce(1)
	d.join("a")
	first := d.target
	d.checkBatches("a fetches", d.fetch("a", 1), acquired(0, 0, 1))
	d.MarkUnused(first.Key)
	for range 3 {
		d.target.Partition++
		d.fetch("a", 1)
		d.MarkUnused(d.target.Key)
	}
	d.target.Partition++
	d.fetch("a", 1)
	d.awaitActorCount("one locked and one in use", 2)
	d.target = first
	if err := d.accept("a", 0, 0); err != nil {
		t.Errorf("accept on an unused partition: %v", err)
	}
	d.awaitActorCount("after accept", 1)
	if err := d.accept("a", 0, 0); err != nil {
		t.Errorf("repeated accept: %v", err)
	}
	d.awaitActorCount("after repeated accept", 1)
}

// awaitActorCount waits until want actors are running.
func (h *testHost) awaitActorCount(what string, want int) {
	h.Helper()
	tick, limit := time.Tick(time.Millisecond), time.After(polltest.HangTimeout)
	for {
		h.mu.Lock()
		got := len(h.running)
		h.mu.Unlock()
		if got == want {
			return
		}
		select {
		case <-tick:
		case <-limit:
			h.Fatalf("got %d actors, want %d: %s", got, want, what)
		}
	}
}
