package partition

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/remotelog"
)

func TestInitialLogSnapshot(t *testing.T) {
	const end, oldEpoch, newEpoch = 1000, 7, 99
	remote := remotelog.Manifest{segmentRef(0, 10), segmentRef(10, end)}
	for _, l := range []InitialLog{{Start: end, End: end}, {Start: 5, End: end, Remote: remote, Cleared: 3}} {
		p := New(Limits{})
		if err := p.Restore(l.Snapshot()); err != nil {
			t.Fatal(err)
		}

		if got := p.Start(); got != l.Start {
			t.Errorf("log from %d: start = %v, want %v", l.Start, got, l.Start)
		}
		if got := p.LocalStart(); got != end {
			t.Errorf("log from %d: local start = %v, want %v", l.Start, got, end)
		}
		if got := p.LastStable(); got != end {
			t.Errorf("log from %d: last stable offset = %v, want %v", l.Start, got, end)
		}
		if got := p.Remote().Manifest.End(); got != l.Remote.End() {
			t.Errorf("log from %d: remote end = %v, want %v", l.Start, got, l.Remote.End())
		}
		if got := p.Remote().Cleared; got != l.Cleared {
			t.Errorf("log from %d: cleared = %v, want %v", l.Start, got, l.Cleared)
		}
		if _, offset := EpochEnd(p.Epochs(), oldEpoch, newEpoch, end); offset != end {
			t.Errorf("an epoch of the lost log ends at %d, want %d", offset, end)
		}
	}
}
