package console

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/lagtrend"
	"github.com/troupe-mq/troupe/actors/sharepartition/redrive"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// told is a node that says what a test wants.
type told struct {
	health health.Cluster
	status node.ClusterStatus
	err    error

	throttled []node.Throttled
	trends    []lagtrend.Series
}

func (t told) Self() metadata.NodeID                                       { return 1 }
func (t told) Health(context.Context) health.Cluster                       { return t.health }
func (t told) Cluster(context.Context) (node.ClusterStatus, error)         { return t.status, t.err }
func (t told) Topic(context.Context, string) ([]node.ReplicaStatus, error) { return nil, t.err }
func (t told) Throttled(context.Context) ([]node.Throttled, error)         { return t.throttled, t.err }
func (t told) Trends(context.Context, metadata.NodeID, []lagtrend.Group) []lagtrend.Series {
	return t.trends
}

func get(t *testing.T, h http.Handler, path string) (int, string) {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	if got := w.Header().Get("Content-Security-Policy"); got != contentSecurityPolicy {
		t.Errorf("%s: the policy is %q", path, got)
	}
	// by no-referrer browsers send the console's own forms with "Origin: null"
	if got := w.Header().Get("Referrer-Policy"); got != "same-origin" {
		t.Errorf("%s: the policy for referrers is %q", path, got)
	}
	page := w.Body.String()
	if strings.Contains(w.Header().Get("Content-Type"), "html") {
		keepsPolicy(t, path, page)
	}
	return w.Code, page
}

var inline = regexp.MustCompile(`(?i)<style|<[^>]*\s(style|on[a-z]+)\s*=|javascript:|<iframe|<object|<base`)

// keepsPolicy holds a page to what the browser would refuse, and to what must never come from a
// record: scripts that are not the console's.
func keepsPolicy(t *testing.T, path, page string) {
	t.Helper()
	if found := inline.FindString(page); found != "" {
		t.Errorf("%s has %q inline", path, found)
	}
	if n := strings.Count(strings.ToLower(page), "<script"); n != 1 || !strings.Contains(page, `<script src="/console/script.js" defer></script>`) {
		t.Errorf("%s has %d scripts", path, n)
	}
}

// A dead node is one row with what it holds back, whatever is in the names.
func TestTheClusterAtAGlance(t *testing.T) {
	evil := `<script>alert(1)</script>`
	h := health.Cluster{ClusterID: "c", MetaLeader: 1, Nodes: []health.Node{{ID: 1, Up: true, Kafka: evil}, {ID: 3, Rack: `"><img src=x onerror=alert(1)>`}}}
	h.Problems = []health.Problem{{Kind: health.NodeDown, Node: 3, Reason: "this node cannot reach it"}}
	for range 100 {
		h.Problems = append(h.Problems, health.Problem{Kind: health.UnderReplicated, Node: -1, Partition: "orders-1", Reason: evil, CausedBy: []metadata.NodeID{3}})
	}
	h.Problems = append(h.Problems, health.Problem{Kind: health.Leaderless, Node: -1, Partition: "lost-0", Reason: "nobody is up"})
	moving := []supervisor.Moving{{Topic: "orders", Partition: 2, To: []metadata.NodeID{1}, Done: .5, BytesLeft: 3 << 20, Stalled: evil}}
	c := New(Options{Node: told{health: h, status: node.ClusterStatus{Status: supervisor.Status{Moving: moving}}}})
	defer c.Close()
	code, page := get(t, c, Path)
	if code != http.StatusOK {
		t.Fatal(code, page)
	}
	for _, want := range []string{"2\u00a0problems", "100\u00a0partitions with replicas that are not in sync", "and 60 more", "lost-0", "50 %", "3.0 MiB", "&lt;script&gt;"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page does not say %q", want)
		}
	}
	if n := strings.Count(page, `<li class="wrong">`); n != 2 {
		t.Errorf("%d causes, want 2", n)
	}
}

// A cluster of which most is down still has a page that a browser can show.
func TestTheClusterWithManyProblems(t *testing.T) {
	h := health.Cluster{MetaLeader: 1}
	for i := range 10_000 {
		h.Problems = append(h.Problems, health.Problem{Kind: health.Leaderless, Node: -1, Partition: fmt.Sprint("t-", i), Reason: "nobody is up"})
	}
	c := New(Options{Node: told{health: h}})
	defer c.Close()
	_, page := get(t, c, Path)
	for _, want := range []string{"10\u202f000\u00a0problems", "t-99</b>", "and 9\u202f900 more"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page does not say %q", want)
		}
	}
	if len(page) > 100<<10 {
		t.Errorf("the page has %d bytes", len(page))
	}
}

// What cannot be had is said, and the rest is shown.
func TestWhatIsNotKnownIsSaid(t *testing.T) {
	c := New(Options{Node: told{err: errors.New("the metadata has no leader")}})
	defer c.Close()
	if code, page := get(t, c, Path); code != http.StatusOK || !strings.Contains(page, "the metadata has no leader") {
		t.Errorf("%d: %s", code, page)
	}
	if code, page := get(t, c, Path+"nothing"); code != http.StatusNotFound || !strings.Contains(page, "there is no such page") {
		t.Errorf("%d: %s", code, page)
	}
}

// Offsets are whole numbers of 64 bits wherever they stand, in links too: browsers round what they
// take for a number.
func TestLargeOffsets(t *testing.T) {
	c := New(Options{Node: told{}})
	defer c.Close()
	const offset = math.MaxInt64 - 1
	m := displayOptions{100, 100, formatAuto}.newMessage(batch.Record{Offset: offset, Key: []byte("k")})
	for name, body := range map[string]any{
		"message":  &messageView{"t", m, offset - 1, offset + 1},
		"messages": &messagesView{Topic: "t", Rows: []*message{m}, Next: "?on=0-9223372036854775806"},
	} {
		w := httptest.NewRecorder()
		c.renderPage(w, httptest.NewRequest(http.MethodGet, Path, nil), http.StatusOK, name, &pageData{Title: "t", Body: body})
		page := w.Body.String()
		if keepsPolicy(t, name, page); w.Code != http.StatusOK || !strings.Contains(page, "9223372036854775806") {
			t.Errorf("%s: %d %s", name, w.Code, page)
		}
	}
}

// A group that does not keep up is told as such, with since when, and one that does with how long
// it needs.
func TestTheTrendOfAGroup(t *testing.T) {
	c := New(Options{Node: told{}})
	defer c.Close()
	page := func(behind func(i int64) int64) string {
		g := &group{Name: "g"}
		for i := range int64(20) {
			g.Trend = append(g.Trend, lagtrend.Point{At: 1_000_000 + 10_000*i, Records: behind(i)})
		}
		w := httptest.NewRecorder()
		c.renderPage(w, httptest.NewRequest(http.MethodGet, Path, nil), http.StatusOK, "group", &pageData{Title: "g", Body: &groupView{group: g}})
		keepsPolicy(t, "group", w.Body.String())
		return w.Body.String()
	}
	for _, one := range []struct {
		page string
		want []string
	}{
		{page(func(i int64) int64 { return 500 * i }), []string{"trend for 3 min 10 s", "growing</span> <small>by 50 a second", `points="0.0,23.0 `, ` 120.0,1.0"`, "at most 9\u202f500"}},
		{page(func(i int64) int64 { return 10_000 - 500*i }), []string{"shrinking</span>", "nothing is left in about", "<dd>10 s</dd>"}},
		{page(func(int64) int64 { return 7 }), []string{"steady"}},
	} {
		for _, want := range one.want {
			if !strings.Contains(one.page, want) {
				t.Errorf("the page does not say %q:\n%s", want, one.page)
			}
		}
	}
}

func TestNumbersForPeople(t *testing.T) {
	for got, want := range map[string]string{
		count(int64(9007199254740993)): "9\u202f007\u202f199\u202f254\u202f740\u202f993", count(999): "999", count(-1000): "-1\u202f000",
		sizeOf(-1): "–", sizeOf(0): "0 B", sizeOf(1536): "1.5 KiB", sizeOf(5 << 40): "5.0 TiB", plural(1, "node"): "1\u00a0node", plural(2, "node"): "2\u00a0nodes",
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// A page that is refused has a token too, which must not be that of whoever the name belongs to.
func TestAWrongPasswordHasNoTokenOfTheRightOne(t *testing.T) {
	token := func(password string) string {
		r := httptest.NewRequest(http.MethodGet, Path, nil)
		r.SetBasicAuth("alice", password)
		return new(Console).csrfToken(r)
	}
	right, again, wrong := token("right"), token("right"), token("wrong")
	if right != again || right == wrong {
		t.Error("the token does not tell passwords apart")
	}
}

// No letter is begun when the time of the page is nearly up: what is left is offered again.
func TestLettersAreLeftWhenTheTimeIsUp(t *testing.T) {
	c := New(Options{Node: told{}})
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), defaultPageTimeout/10)
	defer cancel()
	ticked, upto := parseSelectedRows([]string{"0-4", "0-3", "0-4"}), map[int32]int64{0: 9, 1: 5}
	out, err := c.redriveNow(ctx, &asker{}, redrive.Order{Spans: ticked})
	if left := rewindToUnprocessed(ticked, out.Next, upto); err != context.DeadlineExceeded || left != 2 || encodeCursor(upto) != "0-3_1-5" {
		t.Errorf("%v, %d are left, and it goes on at %s", err, left, encodeCursor(upto))
	}
}
