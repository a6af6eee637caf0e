package raft

import "testing"

// One entry is committed per tick, so an index is also the tick of its commit.
func TestCommitHistoryIsBoundedAndNeverEarly(t *testing.T) {
	const maxLag = 36_000 // one hour
	const maxError = maxLag/maxCommitSamples + 2*HeartbeatTicks

	var h commitHistory
	for now := uint64(0); now < 3*maxLag; now += HeartbeatTicks {
		h.advance(now, now, maxLag)

		if len(h.samples) > maxCommitSamples {
			t.Fatalf("got %d samples at tick %d, want at most %d", len(h.samples), now, maxCommitSamples)
		}
		if age := now - h.overdue; age < min(now, maxLag) || age > maxLag+maxError {
			t.Fatalf("the newest overdue entry is %d ticks old at tick %d, want about %d", age, now, maxLag)
		}
	}
}
