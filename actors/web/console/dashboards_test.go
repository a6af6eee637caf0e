package console

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/dashboards"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// fakePrometheus returns the same series for every query, with one sample at the end of the range.
type fakePrometheus struct {
	series  map[string]string // values by JSON label set
	alerts  string            // JSON objects; if empty, no rules are loaded
	failing []string          // endpoints
}

func (p fakePrometheus) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	data := "{}"
	switch endpoint := path.Base(r.URL.Path); {
	case slices.Contains(p.failing, endpoint):
		w.WriteHeader(http.StatusServiceUnavailable)
	case endpoint == "query" && len(p.series) > 0:
		data = `{"result":[{"values":[[0,"1"],[30,"1"],[60,"1"],[180,"1"]]}]}`
	case endpoint == "query_range":
		var all []string
		for labels, value := range p.series {
			all = append(all, fmt.Sprintf(`{"metric":%s,"values":[[%s,%q]]}`, labels, r.FormValue("end"), value))
		}
		data = `{"result":[` + strings.Join(all, ",") + "]}"
	case endpoint == "values" && (strings.Contains(r.URL.Path, "topic") || strings.Contains(r.URL.Path, "group")):
		data = `["public","secret"]`
	case endpoint == "values":
		data = "[]"
	case endpoint == "rules" && p.alerts != "":
		data = `{"groups":[{"rules":[{"name":"TroupeTest","alerts":[` + p.alerts + "]}]}]}"
	}
	fmt.Fprintf(w, `{"status":"success","data":%s}`, data)
}

func newDashboardConsole(t *testing.T, p fakePrometheus, access authz.Authorizer) *Console {
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	c := New(Options{
		Node: fakeNode{}, ClusterID: func() string { return "ours" }, PageTimeout: polltest.HangTimeout,
		Prometheus: &url.URL{Scheme: "http", Host: server.Listener.Addr().String()},
		Gate:       httpauth.New(httpauth.Options{Access: func() authz.Authorizer { return access }}),
	})
	t.Cleanup(c.Close)
	return c
}

var markupPattern = regexp.MustCompile(`(<[^>]*>|\s)+`)

// checkDashboard checks that a page displays each text. A text that starts with "!" must not occur,
// even in the markup.
func checkDashboard(t *testing.T, c *Console, name string, wantStatus int, texts ...string) {
	t.Helper()
	status, page := getPage(t, c, Path+"dashboards/"+name)
	if strings.Contains(page, `href="/`) {
		t.Errorf("%s has an absolute link, which fails below a proxy's path prefix", name)
	}
	if status != wantStatus {
		t.Errorf("%s: got status %d, want %d", name, status, wantStatus)
	}
	displayed := html.UnescapeString(markupPattern.ReplaceAllString(page, " "))
	for _, text := range texts {
		absent, negated := strings.CutPrefix(text, "!")
		if negated && strings.Contains(page+displayed, absent) || !negated && !strings.Contains(displayed, text) {
			t.Errorf("%s: page does not match %q: %s", name, text, displayed)
		}
	}
}

func TestDashboardsShowValuesWithUnits(t *testing.T) {
	c := newDashboardConsole(t, fakePrometheus{series: map[string]string{
		`{"node_id":"2","topic":"orders"}`: "2048", `{"node_id":"3"}`: "0.0125",
		`{"node_id":"4"}`: "NaN", `{"node_id":"5"}`: "+Inf",
	}}, authz.AllowAll{})
	checkDashboard(t, c, "topics", 200, "orders 2\u202f048/s", "orders 2.0 KiB/s", "2.0 KiB 1.0 KiB 0", "all 0.0125/s")
	checkDashboard(t, c, "storage", 200,
		"node 3 p99 12.5 ms", "node 3 1.25 %", "threshold 250 ms", "!node 4", "!node 5")
	checkDashboard(t, c, "topics?panel=Records+in&filter=a.b", 200, `{cluster_id="ours", topic=~"a\\.b"}[120s]`)
	checkDashboard(t, c, "topics?panel=Records+in&range=24h&end=2020-01-01+03:00", 200,
		"[606s]", "06:00 12:00 18:00 00:00", "!data-live")
	for query, status := range map[string]int{
		"unknown": 404, "raft?panel=up": 404, "raft?range=9y": 400, "raft?end=x": 400, "topics?filter=%ff": 400,
	} {
		checkDashboard(t, c, query, status)
	}
}

func TestDashboardThresholdIncludesLimit(t *testing.T) {
	p := dashboards.Panel{Thresholds: []dashboards.Threshold{{Color: "orange", Limit: 1}, {Color: "red", Limit: 5}}}
	for value, want := range map[float64]string{-1: "", 0: "ok", .9: "ok", 1: "warn", 4.9: "warn", 5: "bad"} {
		if got := thresholdLevel(p, value); got != want {
			t.Errorf("%g: got level %q, want %q", value, got, want)
		}
	}
}

func TestDashboardHighlightsExhaustedDisk(t *testing.T) {
	c := newDashboardConsole(t, fakePrometheus{series: map[string]string{`{"node_id":"1"}`: "0"}}, authz.AllowAll{})
	if _, page := getPage(t, c, Path+"dashboards/storage?panel=Disk+free"); !strings.Contains(page, `<b class="bad"`) {
		t.Errorf("no free space is not highlighted: %s", page)
	}
}

func TestDashboardColorsDependOnlyOnSubject(t *testing.T) {
	const subject = `{"node_id":"3","topic":"orders"}`
	legendEntry := regexp.MustCompile(`<li class="color(\d) dash\d"><span class="line">(orders|node 3)\b`)
	want := map[string]string{"orders": fmt.Sprint(nameColor("orders")), "node 3": fmt.Sprint(nodeColor(3))}

	for _, series := range []map[string]string{{subject: "1"}, {subject: "1", `{"node_id":"1","topic":"a"}`: "2"}} {
		c := newDashboardConsole(t, fakePrometheus{series: series}, authz.AllowAll{})
		for _, board := range []string{"cluster", "topics", "storage"} {
			_, page := getPage(t, c, Path+"dashboards/"+board)
			entries := legendEntry.FindAllStringSubmatch(page, -1)
			if len(entries) == 0 {
				t.Errorf("%s shows neither the node nor the topic", board)
			}
			for _, e := range entries {
				if color, name := e[1], e[2]; color != want[name] {
					t.Errorf("%s: %s has color %s, want %s", board, name, color, want[name])
				}
			}
		}
	}
}

func TestDashboardOmitsIdleRatesAndCollapsesPendingAlerts(t *testing.T) {
	c := newDashboardConsole(t, fakePrometheus{
		series: map[string]string{`{"topic":"busy"}`: "1", `{"topic":"idle"}`: "0"},
		alerts: `{"state":"firing"}, {"state":"pending"}`,
	}, authz.AllowAll{})
	checkDashboard(t, c, "topics?panel=Records+in", 200, "busy 1/s", "!idle")
	checkDashboard(t, c, "topics?panel=Log+size", 200, "busy 1 B", "idle 0 B")

	_, page := getPage(t, c, Path+"dashboards")
	expanded, collapsed, _ := strings.Cut(page, `<details id="pending-alerts">`)
	if strings.Count(expanded, "TroupeTest") != 1 || strings.Count(collapsed, "TroupeTest") != 1 {
		t.Errorf("want one expanded and one collapsed alert: %s", page)
	}
}

func TestDashboardOverviewDuringIncident(t *testing.T) {
	c := newDashboardConsole(t, fakePrometheus{
		series: map[string]string{`{"kind":"disk-low","node":"2","node_id":"2"}`: "1"},
		alerts: `{"state":"firing","labels":{"node":"2","node_id":"2"}}`,
	}, authz.AllowAll{})

	checkDashboard(t, c, "cluster", 200, "threshold 90 %, 100 %")
	checkDashboard(t, c, "cluster", 200, "node: 2", "!node_id: 2")

	// Lines are drawn in the order of the legend, so the cause covers the total.
	checkDashboard(t, c, "cluster", 200, "total 1 disk-low 1 node 2 disk-low 1")
}

func TestDashboardPanelRetainsExtremeSeries(t *testing.T) {
	series := map[string]string{}
	for i := range 60 {
		series[fmt.Sprintf(`{"group":"g%02d","node_id":"n%02[1]d"}`, i)] = fmt.Sprint(i)
	}
	c := newDashboardConsole(t, fakePrometheus{series: series}, authz.AllowAll{})
	checkDashboard(t, c, "share-groups", 200, "g59 59 g58 58", "g50 50 The 10 series with the highest peaks", "!g49 ")
	checkDashboard(t, c, "share-groups?panel=Acquired+records", 200, "g59 59", "g10 10 The 50 series", "!g09 ")
	checkDashboard(t, c, "storage?panel=Disk+free", 200, "n00 0 B", "n49 49 B The 50 series with the lowest", "!n50 ")
}

func TestDashboardsNeverShowMissingDataAsZero(t *testing.T) {
	unconfigured := New(Options{Node: fakeNode{}})
	defer unconfigured.Close()
	checkDashboard(t, unconfigured, "cluster", 200, "Set console.prometheus.url", "Throughput", "!Nodes down")
	for failing, texts := range map[string][]string{
		"":                  {"no metrics of cluster ours", "Nodes down No data", "has not loaded"},
		"query":             {"are unavailable: the request to Prometheus failed", "Throughput", "!Nodes down"},
		"query_range rules": {"Nodes down Query failed", "Alerts are unknown: the request", "!No data"},
	} {
		c := newDashboardConsole(t, fakePrometheus{failing: strings.Fields(failing)}, authz.AllowAll{})
		checkDashboard(t, c, "cluster", 200, append(texts, "!No active alerts", "!data-values")...)
	}
}

// describeOnlyAuthorizer allows Describe on all resources except those named "secret".
type describeOnlyAuthorizer struct{ authz.AllowAll }

func (describeOnlyAuthorizer) Allows(_ authz.Client, o authz.Operation, r authz.Resource) bool {
	return o == authz.Describe && r.Name != "secret"
}

func TestDashboardsApplyACLs(t *testing.T) {
	p := fakePrometheus{
		series: map[string]string{
			`{"topic":"public","group":"public"}`: "1", `{"topic":"secret"}`: "777", `{"group":"secret"}`: "777",
			`{"user":"secret"}`: "777", `{"client_id":"secret"}`: "777", `{"ip":"secret"}`: "777",
			`{"group":"secret\ufffd"}`: "777", // the original name is unknown
		},
		alerts: `{"state":"firing","labels":{"cluster_id":"ours","group":"secret"}},
			{"state":"firing","labels":{"cluster_id":"another"}},
			{"state":"pending","labels":{"group":"public","custom":"secret"},"annotations":{"summary":"A secret."}}`,
	}
	checkDashboard(t, newDashboardConsole(t, p, authz.AllowAll{}), "groups", 200,
		"all public secret", "secret 777", "1 firing", "1 pending", "A secret.")
	checkDashboard(t, newDashboardConsole(t, p, denyAllAuthorizer{}), "groups", 401, "!public")
	c := newDashboardConsole(t, p, describeOnlyAuthorizer{})
	for _, b := range dashboards.All {
		checkDashboard(t, c, b.Name, 200, "No firing alerts 1 pending", "group: public", "!secret", "! 777")
	}
	checkDashboard(t, c, "topics?filter=public", 200, "public 1/s")
	checkDashboard(t, c, "topics?filter=secret", 403)
	checkDashboard(t, c, "share-groups?filter=secret", 403)
}

// A new legend label must be listed as public here, or be authorized by metricAccess.
func TestDashboardLabelsAreClassified(t *testing.T) {
	public := strings.Fields(`api error follower_id kind mirror node node_id operation outcome partition peer pool
		quota result stage traffic_class`)
	denied := metricAccess{allows: func(authz.Operation, authz.Resource) bool { return false }}
	for _, b := range dashboards.All {
		for _, p := range slices.Concat(b.Stats, b.Graphs()) {
			for _, q := range p.Queries {
				q.SeriesName(func(label string) string {
					if denied.allowsLabel(label, "name") != slices.Contains(public, label) {
						t.Errorf("panel %q displays the unclassified label %s", p.Title, label)
					}
					return ""
				})
			}
		}
	}
}
