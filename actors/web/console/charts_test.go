package console

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func lagOf(group string, lag int64) []history.GroupLag {
	return []history.GroupLag{{Group: group, Lag: lag}}
}

func allGroups(string) bool { return true }

func TestLagChartFollowsLargestGroupsAcrossCoordinators(t *testing.T) {
	before := history.Sample{At: 100_000}
	for i, name := range strings.Split("abcde", "") {
		before.Lags = append(before.Lags, history.GroupLag{Group: name, Lag: int64(10 + i)})
	}
	after := history.Sample{At: 110_000, Lags: slices.Concat(lagOf("e", 7), lagOf("f", 20))}
	reports := []history.Report{{Node: 1, Samples: []history.Sample{before}}, {Node: 2, Samples: []history.Sample{after}}}

	series := lagByGroup(reports, []int64{before.At, after.At}, allGroups)

	var got []string
	for _, s := range series {
		got = append(got, fmt.Sprint(s.label, s.values))
	}
	if want := []string{"f[-1 20]", "e[14 7]", "d[13 -1]", "c[12 -1]", "b[11 -1]"}; !slices.Equal(got, want) {
		t.Errorf("got series %q, want %q", got, want)
	}
}

// monitorAuthorizer allows only Describe, and not on the resources named "secret".
type monitorAuthorizer struct{ authz.AllowAll }

func (monitorAuthorizer) Allows(_ authz.Client, o authz.Operation, r authz.Resource) bool {
	return o == authz.Describe && r.Name != "secret"
}

func TestLagChartHidesUnauthorizedGroups(t *testing.T) {
	sample := history.Sample{
		At:   time.Now().Add(-time.Minute).UnixMilli(),
		Lags: slices.Concat(lagOf("secret", 987), lagOf("shipping", 12)),
	}
	c := New(Options{
		Node: fakeNode{reports: []history.Report{{Node: 1, Samples: []history.Sample{sample}}}},
		Gate: httpauth.New(httpauth.Options{Access: func() authz.Authorizer { return monitorAuthorizer{} }}),
	})
	defer c.Close()

	_, page := getPage(t, c, Path)

	for text, want := range map[string]bool{"shipping": true, "peak 12": true, "secret": false, "987\u00a0": false} {
		if got := strings.Contains(page, text); got != want {
			t.Errorf("page contains %q: got %t, want %t", text, got, want)
		}
	}
}

func TestClusterChartsShowNodesAndGaps(t *testing.T) {
	now := time.Unix(120, 0)
	reports := []history.Report{
		{Node: 1, Samples: []history.Sample{
			{At: 60_000, Lags: lagOf("shipping", 8)}, {At: 70_000, Lags: lagOf("shipping", 4)},
			{At: 90_000, Lags: lagOf("shipping", 0)}, {At: 100_000},
			{At: 110_000, BytesIn: 100, P99: 2e6, Lags: lagOf("shipping", 2)},
			{At: 120_000, BytesIn: 1}, // node 3 has not recorded this interval yet
		}},
		{Node: 3, Samples: []history.Sample{{At: 110_000, BytesIn: 300, BytesOut: 7, P99: 5e6, Lags: lagOf("billing", 3)}}},
	}
	charts := clusterCharts(reports, now, allGroups)

	for i, want := range []string{"300 B/s", "7 B/s", "5 ms"} {
		if got := charts[i].Lines[1]; got.Latest != want || got.Label != "node 3" || got.Style != "color2 dash0" {
			t.Errorf("%s: got %+v, want %s for node 3 in the third color", charts[i].Title, got, want)
		}
	}
	if got, want := charts[3].Lines[0].Path, "M360 0.0L420 50.0"; got != want {
		t.Errorf("got lag path %q, want %q", got, want)
	}
	if got, want := charts[3].Lines[0].Dots, "M540 100.0h0M660 75.0h0"; got != want {
		t.Errorf("got isolated points %q, want %q", got, want)
	}
	if got, want := charts[0].Ticks, []string{"400 B/s", "200 B/s", "0"}; !slices.Equal(got, want) {
		t.Errorf("got axis labels %q, want %q", got, want)
	}
}

func TestClusterChartsRetainPastOfFailedNode(t *testing.T) {
	now := time.Unix(120, 0)
	first := history.Report{Node: 1, Samples: []history.Sample{{At: 100_000, BytesIn: 60}}}
	second := history.Report{Node: 2, Samples: []history.Sample{{At: 100_000, BytesIn: 40, Lags: lagOf("shipping", 20_000)}}}
	var h nodeHistories
	h.update([]history.Report{first, second}, nil, now)
	before := clusterCharts(h.all(), now, allGroups)

	h.update([]history.Report{first}, []metadata.NodeID{2}, now)
	if got := clusterCharts(h.all(), now, allGroups); !reflect.DeepEqual(got, before) {
		t.Errorf("after a crash: got %+v, want %+v", got, before)
	}
	h.update([]history.Report{first, {Node: 2}}, nil, now)
	if got := clusterCharts(h.all(), now, allGroups); !reflect.DeepEqual(got, before) {
		t.Errorf("after a restart: got %+v, want %+v", got, before)
	}

	// Node 1 has been removed from the cluster, and the samples of node 2 have expired.
	h.update(nil, []metadata.NodeID{2}, now.Add(history.Window))
	if got := h.all(); len(got) != 1 || len(got[0].Samples) != 0 {
		t.Errorf("got %+v, want only node 2, without samples", got)
	}
}

func TestHistoriesAreCopiedWithoutPageViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		report := history.Report{Node: 2, Samples: []history.Sample{{At: time.Now().UnixMilli(), Lags: lagOf("shipping", 5)}}}
		c := New(Options{Node: fakeNode{reports: []history.Report{report}}})
		defer c.Close()

		ctx, cancel := context.WithTimeout(t.Context(), 3*history.Interval)
		defer cancel()
		c.FollowHistories(ctx)
		if got := c.histories.all(); !reflect.DeepEqual(got, []history.Report{report}) {
			t.Errorf("got %+v, want %+v", got, report)
		}
	})
}

func TestPagesLinkToOtherConsoles(t *testing.T) {
	for access, wantLink := range map[authz.Authorizer]bool{authz.AllowAll{}: true, denyAllAuthorizer{}: false} {
		gate := httpauth.New(httpauth.Options{Access: func() authz.Authorizer { return access }})
		c := New(Options{Node: fakeNode{}, Gate: gate})
		t.Cleanup(c.Close)
		c.histories.update([]history.Report{
			{Node: 1, ConsoleURL: "http://localhost:9094/console/"},
			{Node: 2, ConsoleURL: "http://two:9094/console/"},
			{Node: 3, ConsoleURL: "http://localhost:9094/console/"},
		}, nil, time.Now())

		_, page := getPage(t, c, Path+"events")
		hasLink := strings.Contains(page, `<a href="http://two:9094/console/">node 2</a>`)
		if hasLink != wantLink || strings.Contains(page, "localhost:9094") {
			t.Errorf("%T: want link to node 2 = %t, and no link to this node's address: %s", access, wantLink, page)
		}
	}
}
