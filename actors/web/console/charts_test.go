package console

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/history"
)

func TestClusterChartsCombineNodesAndShowGaps(t *testing.T) {
	now := time.Unix(120, 0)
	reports := []history.Report{
		{Node: 1, Samples: []history.Sample{
			{At: 60_000, Lag: 8}, {At: 70_000, Lag: 4}, {At: 90_000}, {At: 100_000, Lag: 5},
			{At: 110_000, BytesIn: 100, P99: 2e6, Lag: 1},
			{At: 120_000, BytesIn: 1}, // node 2 has not recorded this interval yet
		}},
		{Node: 2, Samples: []history.Sample{{At: 100_000, Lag: -1}, {At: 110_000, BytesIn: 200, P99: 5e6, Lag: 1}}},
	}
	charts := clusterCharts(reports, now)
	for i, want := range []string{"300 B/s", "5 ms", "2\u00a0offsets"} {
		if got := charts[i].Lines[0].Latest; got != want {
			t.Errorf("%s: got %q, want %q", charts[i].Title, got, want)
		}
	}
	if got, want := charts[2].Lines[0].Path, "M360 0.0L420 50.0"; got != want {
		t.Errorf("got lag path %q, want %q", got, want)
	}
	if got, want := charts[2].Lines[0].Dots, "M540 100.0h0M660 75.0h0"; got != want {
		t.Errorf("got isolated points %q, want %q", got, want)
	}
	if got, want := charts[0].Ticks, []string{"400 B/s", "200 B/s", "0"}; !slices.Equal(got, want) {
		t.Errorf("got axis labels %q, want %q", got, want)
	}
	want := []string{"Node 2 is not included before 00:01:40 UTC."}
	if got := partialHistories(reports, now); !slices.Equal(got, want) {
		t.Errorf("got notes %q, want %q", got, want)
	}
}
