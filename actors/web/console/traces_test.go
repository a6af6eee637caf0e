package console

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/tracebuffer"
)

func (n fakeNode) Traces(context.Context, tracebuffer.Query, func(string) bool) tracebuffer.Report {
	return n.traces
}

// replicatedWrite returns a write on node 2 with a follower on node 1. Node 3 has no spans.
func replicatedWrite() []tracebuffer.Span {
	span := func(name string, node int32, parent string, beginMS int64, ms time.Duration) tracebuffer.Span {
		return tracebuffer.Span{
			ID: fmt.Sprint(name, node), Parent: parent, Name: name, Node: node, Begin: beginMS * 1e6,
			Duration: ms * time.Millisecond, Partition: tracebuffer.Partition{Topic: "t", Voters: []int32{1, 2, 3}},
		}
	}
	return []tracebuffer.Span{
		span("apply", 1, "commit2", 600, 1), span("sync", 1, "replicate1", 104, 3),
		span("replicate", 1, "commit2", 102, 5), span("sync", 2, "commit2", 103, 2),
		span("commit", 2, "produce2", 101, 7), span("produce", 2, "client", 100, 10),
	}
}

func TestWaterfallLayout(t *testing.T) {
	all := buildWaterfalls(tracebuffer.Report{Spans: replicatedWrite()})
	var got []string
	for _, r := range all[0].Rows {
		got = append(got, fmt.Sprintf("%d %s %s+%s", r.Depth, r.ID, r.X, r.Width))
	}
	want := []string{
		"0 produce2 0.00%+100.00%", "1 commit2 10.00%+70.00%", "2 sync2 30.00%+20.00%",
		"2 replicate1 20.00%+50.00%", "3 sync1 40.00%+30.00%", "2 apply1 +",
	}
	if len(all) != 1 || !slices.Equal(got, want) {
		t.Errorf("got %d waterfalls, the first with %q; want one with %q", len(all), got, want)
	}
	if w := all[0]; w.Commit != "80.00%" || len(w.Ticks) != 5 || w.Ticks[1] != (waterfallTick{"20.00%", "2 ms"}) {
		t.Errorf("got commit at %s and ticks %v, want 80%% and a tick every 2 ms", w.Commit, w.Ticks)
	}
}

func TestTracePageExplainsMissingSpans(t *testing.T) {
	for _, c := range []struct {
		report        tracebuffer.Report
		want          string
		status, notes int
	}{
		{tracebuffer.Report{Spans: replicatedWrite()}, "Node 3 reported no fsync", 200, 1},
		{tracebuffer.Report{Spans: replicatedWrite(), Missing: []int32{3}}, "Node 3 did not respond", 200, 1},
		{tracebuffer.Report{Spans: replicatedWrite(), Disabled: []int32{3}}, "not retained on node 3", 200, 1},
		{tracebuffer.Report{Spans: replicatedWrite()[:3], Missing: []int32{2}}, "incomplete request", 200, 2},
		{tracebuffer.Report{Missing: []int32{2}}, "Node 2 did not respond", 404, 1},
	} {
		console := New(Options{Node: fakeNode{traces: c.report}, Brokers: []string{"unused:1"}})
		status, page := getPage(t, console, Path+"traces/"+strings.Repeat("a", 32))
		if status != c.status || !strings.Contains(page, c.want) || strings.Count(page, `class="note"`) != c.notes {
			t.Errorf("got status %d, want %d with %q and %d notes:\n%s", status, c.status, c.want, c.notes, page)
		}
	}
}

func TestTracesRequireLoginWithoutAnonymousListener(t *testing.T) {
	for _, path := range []string{"traces", "traces/" + strings.Repeat("a", 32)} {
		if status, _ := getPage(t, New(Options{Node: fakeNode{}}), Path+path); status != http.StatusUnauthorized {
			t.Errorf("%s: got status %d, want 401", path, status)
		}
	}
}
