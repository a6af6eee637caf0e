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

		got := [...]int64{p.Start(), p.LocalStart(), p.LastStable(), p.Remote().Manifest.End(), p.Remote().Cleared}
		if want := [...]int64{l.Start, end, end, l.Remote.End(), l.Cleared}; got != want {
			t.Errorf("start, local start, last stable, remote end and cleared = %v, want %v", got, want)
		}
		if _, offset := EpochEnd(p.Epochs(), oldEpoch, newEpoch, end); offset != end {
			t.Errorf("an epoch of the lost log ends at %d, want %d", offset, end)
		}
	}
}
