package console

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/client/redrive"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/monitoring/lagtrend"
	"github.com/troupe-mq/troupe/actors/monitoring/tracebuffer"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// fakeNode is a Node that returns fixed values.
type fakeNode struct {
	health clusterhealth.Cluster
	status node.ClusterStatus
	err    error

	throttled []node.Throttled
	trends    []lagtrend.Series
	reports   []history.Report
	traces    tracebuffer.Report
}

func (fakeNode) LeaderlessPartitions(string) []int32 { return nil }

func (n fakeNode) Self() metadata.NodeID                                       { return 1 }
func (n fakeNode) Health(context.Context) clusterhealth.Cluster                { return n.health }
func (n fakeNode) Cluster(context.Context) (node.ClusterStatus, error)         { return n.status, n.err }
func (n fakeNode) Topic(context.Context, string) ([]node.ReplicaStatus, error) { return nil, n.err }
func (n fakeNode) Throttled(context.Context) ([]node.Throttled, error)         { return n.throttled, n.err }
func (n fakeNode) Trends(context.Context, metadata.NodeID, []lagtrend.Group) []lagtrend.Series {
	return n.trends
}

func (n fakeNode) History(context.Context, history.Query) ([]history.Report, []metadata.NodeID) {
	return n.reports, nil
}

func getPage(t *testing.T, h http.Handler, path string) (int, string) {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	if got := w.Header().Get("Content-Security-Policy"); got != contentSecurityPolicy {
		t.Errorf("%s: unexpected Content-Security-Policy %q", path, got)
	}
	// With no-referrer, browsers submit the console's own forms with "Origin: null".
	if got := w.Header().Get("Referrer-Policy"); got != "same-origin" {
		t.Errorf("%s: got Referrer-Policy %q, want same-origin", path, got)
	}
	page := w.Body.String()
	if strings.Contains(w.Header().Get("Content-Type"), "html") {
		checkContentSecurityPolicy(t, path, page)
	}
	return w.Code, page
}

var inlineCodePattern = regexp.MustCompile(`(?i)<style|<[^>]*\s(style|on[a-z]+)\s*=|javascript:|<iframe|<object|<base`)

// checkContentSecurityPolicy fails the test if a page has inline code or any script other than the
// console's.
func checkContentSecurityPolicy(t *testing.T, path, page string) {
	t.Helper()
	if found := inlineCodePattern.FindString(page); found != "" {
		t.Errorf("%s has %q inline", path, found)
	}
	if n := strings.Count(strings.ToLower(page), "<script"); n != 1 ||
		!regexp.MustCompile(`<script src="(\.\.?/)+script.js" defer></script>`).MatchString(page) {
		t.Errorf("%s has %d scripts, want only script.js", path, n)
	}
}

// A failed node appears as one root cause with its effects, and untrusted names are escaped.
func TestClusterPageGroupsProblemsByCause(t *testing.T) {
	injection := `<script>alert(1)</script>`
	h := clusterhealth.Cluster{
		ClusterID:  "c",
		MetaLeader: 1,
		Nodes: []clusterhealth.Node{
			{ID: 1, Up: true, Kafka: injection}, {ID: 3, Rack: `"><img src=x onerror=alert(1)>`},
		},
	}
	h.Problems = []clusterhealth.Problem{{Kind: clusterhealth.NodeDown, Node: 3, Reason: "node is unreachable"}}
	for i := range 100 {
		h.Problems = append(h.Problems, clusterhealth.Problem{
			Kind:      clusterhealth.UnderReplicated,
			Node:      -1,
			Partition: fmt.Sprint("orders-", i),
			Reason:    injection,
			CausedBy:  []metadata.NodeID{3},
		})
	}
	h.Problems = append(h.Problems, clusterhealth.Problem{
		Kind:      clusterhealth.Leaderless,
		Node:      -1,
		Partition: "lost-0",
		Reason:    "all replicas are down",
	})
	moving := []supervisor.MoveStatus{
		{Topic: "orders", Partition: 2, To: []metadata.NodeID{1}, Done: .5, BytesLeft: 3 << 20, Stalled: injection},
	}
	c := New(Options{Node: fakeNode{health: h, status: node.ClusterStatus{Status: supervisor.Status{Running: moving}}}})
	defer c.Close()
	code, page := getPage(t, c, Path)
	if code != http.StatusOK {
		t.Fatal(code, page)
	}
	for _, want := range []string{
		"2\u00a0problems", "100\u00a0partitions under-replicated", "and 60 more", "lost-0", "50 %", "3.0 MiB",
		"&lt;script&gt;",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("page does not contain %q", want)
		}
	}
	if n := strings.Count(page, `<li class="wrong">`); n != 2 {
		t.Errorf("%d causes, want 2", n)
	}
}

func TestClusterPageShowsIncidentOnce(t *testing.T) {
	h := clusterhealth.Cluster{MetaLeader: 1}
	h.Problems = []clusterhealth.Problem{
		{Kind: clusterhealth.NodeDown, Node: 3, Reason: "described by the finding"},
		{Kind: clusterhealth.UnderReplicated, Node: -1, Partition: "orders-0", CausedBy: []metadata.NodeID{3}},
		{Kind: clusterhealth.NodeDown, Node: 4, Reason: "without a finding"},
	}
	h.Findings = []diagnosis.Finding{{
		Code: diagnosis.NodeDown, Fault: true, Cause: "node 3 is down",
		Remedies: []string{"start it"}, Nodes: []int32{3},
	}}
	c := New(Options{Node: fakeNode{health: h}})
	defer c.Close()

	_, page := getPage(t, c, Path)

	for text, want := range map[string]int{
		`<li class="wrong"`:                         2,
		"2\u00a0problems":                           1,
		"node 3 is down":                            1,
		"Remedy: start it":                          1,
		"impact: 1\u00a0partition under-replicated": 1,
		"without a finding":                         1,
		"described by the finding":                  0,
		"Diagnosis":                                 0,
	} {
		if got := strings.Count(page, text); got != want {
			t.Errorf("page contains %q %d times, want %d", text, got, want)
		}
	}
}

func TestClusterPageDuringQuorumLoss(t *testing.T) {
	h := clusterhealth.Cluster{MetaLeader: -1, Findings: []diagnosis.Finding{{Code: diagnosis.QuorumLost}}}
	h.Problems = []clusterhealth.Problem{{Kind: clusterhealth.NodeDown, Node: 3}}
	for _, name := range []string{"__meta", "t-0", "t-1"} {
		h.Problems = append(h.Problems,
			clusterhealth.Problem{
				Kind: clusterhealth.Leaderless, Node: -1, Partition: name, CausedBy: []metadata.NodeID{3},
			})
	}
	c := New(Options{Node: fakeNode{health: h, err: context.Canceled}})
	defer c.Close()
	_, page := getPage(t, c, Path)
	for text, want := range map[string]bool{
		">Quorum lost<": true, "2\u00a0partitions and the metadata leaderless": true, "canceled": false,
	} {
		if strings.Contains(page, text) != want {
			t.Errorf("page contains %q: got %t, want %t", text, !want, want)
		}
	}
}

// The page size stays bounded during a major outage.
func TestClusterPageTruncatesProblems(t *testing.T) {
	h := clusterhealth.Cluster{MetaLeader: 1}
	for i := range 10_000 {
		h.Problems = append(h.Problems, clusterhealth.Problem{
			Kind:      clusterhealth.Leaderless,
			Node:      -1,
			Partition: fmt.Sprint("t-", i),
			Reason:    "all replicas are down",
		})
	}
	c := New(Options{Node: fakeNode{health: h}})
	defer c.Close()
	_, page := getPage(t, c, Path)
	for _, want := range []string{"10\u202f000\u00a0problems", "t-99</b>", "and 9\u202f900 more"} {
		if !strings.Contains(page, want) {
			t.Errorf("page does not contain %q", want)
		}
	}
	if len(page) > 100<<10 {
		t.Errorf("page has %d bytes, want at most 100 KiB", len(page))
	}
}

func TestClusterPageListsFailedNodeBeforeElections(t *testing.T) {
	election := clusterhealth.Problem{Kind: clusterhealth.Leaderless, Node: -1, Partition: "t-0"}
	problems := append(slices.Repeat([]clusterhealth.Problem{election}, maxCausesShown),
		clusterhealth.Problem{Kind: clusterhealth.NodeDown, Node: 3},
		clusterhealth.Problem{
			Kind: clusterhealth.UnderReplicated, Node: -1, Partition: "t-1", CausedBy: []metadata.NodeID{3},
		})
	c := New(Options{Node: fakeNode{health: clusterhealth.Cluster{MetaLeader: 1, Problems: problems}}})
	defer c.Close()
	_, page := getPage(t, c, Path)
	if expanded, _, ok := strings.Cut(page, "Show 95 more"); !ok || !strings.Contains(expanded, "<b>node 3</b>") {
		t.Errorf("want node 3 before the collapsed problems: %s", page)
	}
}

// A partial failure is shown as a warning, and an unknown path returns 404.
func TestPagesReportErrors(t *testing.T) {
	c := New(Options{Node: fakeNode{err: errors.New("the metadata has no leader")}})
	defer c.Close()
	if code, page := getPage(t, c, Path); code != http.StatusOK ||
		!strings.Contains(page, "the metadata has no leader") {
		t.Errorf("%d: %s", code, page)
	}
	if code, page := getPage(t, c, Path+"nothing"); code != http.StatusNotFound ||
		!strings.Contains(page, "page not found") {
		t.Errorf("%d: %s", code, page)
	}
}

// Offsets retain 64-bit precision in text and links. JavaScript numbers would round them.
func TestLargeOffsets(t *testing.T) {
	c := New(Options{Node: fakeNode{}})
	defer c.Close()
	const offset = math.MaxInt64 - 1
	display := displayOptions{100, 100, formatAuto}
	m := display.newMessage(batch.Record{Offset: offset, Key: []byte("k")})
	display.formatMessage(m)
	for name, body := range map[string]any{
		"message":  &messageView{Topic: "t", message: m, Before: "9223372036854775805"},
		"messages": &messagesView{Topic: "t", Rows: []*message{m}, Next: "?on=0-9223372036854775806"},
	} {
		w := httptest.NewRecorder()
		c.renderPage(w, httptest.NewRequest(http.MethodGet, Path, nil), http.StatusOK, name,
			&pageData{Title: "t", Body: body})
		page := w.Body.String()
		if checkContentSecurityPolicy(t, name, page); w.Code != http.StatusOK ||
			!strings.Contains(page, "9223372036854775806") {
			t.Errorf("%s: %d %s", name, w.Code, page)
		}
	}
}

// The group page shows the history of the lag.
func TestGroupPageLagTrend(t *testing.T) {
	c := New(Options{Node: fakeNode{}})
	defer c.Close()

	g := &group{Group: adminclient.Group{Name: "g"}}
	for i := range int64(20) {
		g.Trend = append(g.Trend, lagtrend.Point{At: 1_000_000 + 10_000*i, Records: 500 * i})
	}
	w := httptest.NewRecorder()
	c.renderPage(w, httptest.NewRequest(http.MethodGet, Path, nil), http.StatusOK,
		"group", &pageData{Title: "g", Body: &groupView{group: g}})
	page := w.Body.String()
	checkContentSecurityPolicy(t, "group", page)

	for _, want := range []string{"trend for 3 min 10 s", `points="0.0,23.0 `, ` 120.0,1.0"`, "peak 9\u202f500"} {
		if !strings.Contains(page, want) {
			t.Errorf("page does not contain %q:\n%s", want, page)
		}
	}
}

func TestNumberFormatting(t *testing.T) {
	for got, want := range map[string]string{
		formatCount(int64(9007199254740993)): "9\u202f007\u202f199\u202f254\u202f740\u202f993", formatCount(999): "999",
		formatCount(-1000): "-1\u202f000",
		formatBytes(-1):    "–", formatBytes(0): "0 B", formatBytes(1536): "1.5 KiB", formatBytes(5 << 40): "5.0 TiB",
		pluralize(1, "node"): "1\u00a0node", pluralize(2, "node"): "2\u00a0nodes",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A page served for a wrong password must not reveal the real user's CSRF token.
func TestCSRFTokenDependsOnPassword(t *testing.T) {
	token := func(password string) string {
		r := httptest.NewRequest(http.MethodGet, Path, nil)
		r.SetBasicAuth("alice", password)
		return new(Console).formToken(r, 1)
	}
	right, again, wrong := token("right"), token("right"), token("wrong")
	if right != again || right == wrong {
		t.Error("want equal tokens for equal passwords and different tokens otherwise")
	}
}

// No redrive starts shortly before the page timeout, and unprocessed records are listed again.
func TestRedriveStopsBeforePageTimeout(t *testing.T) {
	c := New(Options{Node: fakeNode{}})
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), defaultPageTimeout/10)
	defer cancel()
	selected, pageEnds := parseSelectedRows([]string{"0-4", "0-3", "0-4"}), map[int32]int64{0: 9, 1: 5}
	client := &userClient{responses: c.newLease(ctx).budget}
	out, err := c.runRedriveSync(ctx, client, redrive.Request{Spans: pageSpans(selected, nil, pageEnds)})
	if remaining := rewindToUnprocessed(selected, out.Next, pageEnds); err != context.DeadlineExceeded ||
		remaining != 2 || encodeCursor(pageEnds) != "0-3_1-5" {
		t.Errorf("got error %v, %d remaining and cursor %s, want DeadlineExceeded, 2 and 0-3_1-5",
			err, remaining, encodeCursor(pageEnds))
	}
}
