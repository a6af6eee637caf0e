package adminclient

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/lag"
)

func fixedBounds(string, int32) (start, end int64) { return 0, 100 }

func TestLagsOfShareGroup(t *testing.T) {
	// A lag of 95 includes records produced after the end offset was listed.
	for reported, want := range map[int64]int64{1: 1, 0: 0, 95: 90, -1: 90} {
		g := Group{ShareOffsets: kadm.ShareOffsets{"a": {0: {Topic: "a", StartOffset: 10, Lag: reported}}}}
		g.Committed = shareStartOffsets(kadm.DescribedShareGroupOffsets{Offsets: g.ShareOffsets})
		if got, _ := TotalLag(g.Lags(fixedBounds)); got != want {
			t.Errorf("broker reports %d: got lag %d, want %d", reported, got, want)
		}
	}
}

func TestLagsAreUnknownIfOffsetFetchFails(t *testing.T) {
	var g Group
	g.Committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: "a", At: 100}})
	g.Committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: "b"}, Err: kerr.UnstableOffsetCommit})
	lags := g.Lags(fixedBounds)
	if total, known := TotalLag(lags); total != 0 || known != 1 {
		t.Errorf("got a lag of %d in %d partitions, want 0 in 1", total, known)
	}
	if total, ok := CompleteLag(lags); ok {
		t.Errorf("got a complete lag of %d although one partition is unknown", total)
	}
	if got := MaxTimeLag(lags, time.Now()); got != lag.Unknown {
		t.Errorf("got time lag %v, want unknown", got)
	}
}
