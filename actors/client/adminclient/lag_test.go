package adminclient

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/lag"
)

// boundsWithEnds returns the bounds of logs that start at offset 0.
func boundsWithEnds(ends map[string][]int64) Bounds {
	b := Bounds{Starts: kadm.ListedOffsets{}, Ends: kadm.ListedOffsets{}}
	for topic, partitions := range ends {
		b.Starts[topic], b.Ends[topic] = map[int32]kadm.ListedOffset{}, map[int32]kadm.ListedOffset{}
		for i, end := range partitions {
			b.Starts[topic][int32(i)], b.Ends[topic][int32(i)] = kadm.ListedOffset{}, kadm.ListedOffset{Offset: end}
		}
	}
	return b
}

var fixedBounds = boundsWithEnds(map[string][]int64{"a": {100}, "b": {100}})

func TestLagsWithoutCommit(t *testing.T) {
	g := Group{Members: []Member{{ID: "m", Assigned: kadm.TopicsSet{"changelog": {0: {}}}}}}
	g.Committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: "input", Partition: 1, At: 96}})

	lags := g.Lags(boundsWithEnds(map[string][]int64{"input": {500, 100, 0}, "changelog": {7000}, "other": {9}}))
	if total := TotalLag(lags); len(lags) != 3 || !total.IsKnown() || total.Lag != 4 || total.WithoutCommit != 500 {
		t.Errorf("got %+v for %+v, want a lag of 4 that omits 500 offsets", total, lags)
	}
}

func TestLagsOfShareGroup(t *testing.T) {
	// A lag of 95 includes records produced after the end offset was listed.
	for reported, want := range map[int64]int64{1: 1, 0: 0, 95: 90, -1: 90} {
		g := Group{ShareOffsets: kadm.ShareOffsets{"a": {0: {Topic: "a", StartOffset: 10, Lag: reported}}}}
		g.Committed = shareStartOffsets(kadm.DescribedShareGroupOffsets{Offsets: g.ShareOffsets})
		if got := TotalLag(g.Lags(fixedBounds)).Lag; got != want {
			t.Errorf("broker reports %d: got lag %d, want %d", reported, got, want)
		}
	}
}

func TestLagsAreUnknownIfOffsetFetchFails(t *testing.T) {
	var g Group
	g.Committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: "a", At: 100}})
	g.Committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: "b"}, Err: kerr.UnstableOffsetCommit})
	lags := g.Lags(fixedBounds)
	if total := TotalLag(lags); total.Lag != 0 || total.Measured != 1 || total.IsKnown() {
		t.Errorf("got %+v, want an unknown total with a lag of 0 in 1 partition", total)
	}
	if got := MaxTimeLag(lags, time.Now()); got != lag.Unknown {
		t.Errorf("got time lag %v, want unknown", got)
	}
}
