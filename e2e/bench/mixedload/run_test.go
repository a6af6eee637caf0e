package mixedload

import (
	"encoding/xml"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

func TestGroupIgnoresDuplicatesAndDetectsGaps(t *testing.T) {
	watched := 0
	g := &Group{next: map[int32]int64{}, watch: func(*kgo.Record) { watched++ }}
	for _, offset := range []int64{0, 1, 0, 1, 2} { // as after a rebalance
		g.countRecordLocked(&kgo.Record{Offset: offset})
	}
	if err := g.Await(t.Context(), 3); err != nil || g.Count() != 3 || watched != 3 {
		t.Fatalf("got %d counted and %d watched records, want 3 each: %v", g.Count(), watched, err)
	}
	g.countRecordLocked(&kgo.Record{Offset: 4})
	if err := g.Await(t.Context(), 3); err == nil {
		t.Error("got nil, want an error for skipped offset 3")
	}
}

// A stall is attributed to the window in which it started.
func TestWindowsUseScheduledTime(t *testing.T) {
	w := newWindows(time.Now().Add(-10*time.Minute), time.Minute)
	w.add(w.begin.Add(90 * time.Second))
	all := w.latencies()
	if len(all) != 2 || all[0].Max != 0 || all[1].Max < 510_000 {
		t.Errorf("%d windows, the last %+v", len(all), all[len(all)-1])
	}
}

func TestPlotClampsValues(t *testing.T) {
	d := Result{Acknowledged: []*measure.Latency{{}, {P50: 0.5, P99: 10, P999: 100, Max: 1e6}}}
	svg := d.Plot(Plan{Window: time.Minute})
	if err := xml.Unmarshal([]byte(svg), new(struct{})); err != nil ||
		!strings.Contains(svg, `points="430.0,360.0 790.0,60.0 "`) {
		t.Errorf("%v:\n%s", err, svg)
	}
}
