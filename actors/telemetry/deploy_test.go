package telemetry

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
)

const (
	observabilityDir = "../../deploy/observability"
	runbooksPage     = "../../docs/guides/runbooks.md"
)

var (
	// Patterns that extract metric and label names from PromQL.
	selectorPattern     = regexp.MustCompile(`\b((?:troupe|process|go)_[a-z0-9_]+)(?:\{([^}]*)\})?`)
	labelMatcherPattern = regexp.MustCompile(`([a-z_]+)(?:!=|=~|=)`)
	groupByPattern      = regexp.MustCompile(`\bby \(([^)]*)\)`)
	labelValuesPattern  = regexp.MustCompile(`label_values\((troupe_[a-z0-9_]+)(?:\{[^}]*\})?, (\w+)\)`)
)

// prometheusLabels are added by Prometheus and its text format.
var prometheusLabels = []string{"instance", "job", "le"}

// Dashboards, rules, runbooks and the JMX table refer only to existing metrics and labels.
func TestDashboardsAndRulesUseExistingMetrics(t *testing.T) {
	all := make(map[string][]string)
	var labels []string
	for _, f := range allFamilies(nil, nil, nil) {
		name := prometheusName(f)
		all[name] = slices.Concat(f.labels, prometheusLabels, []string{clusterLabel, nodeLabel})
		labels = append(labels, all[name]...)
		if f.kind == histogram {
			for _, suffix := range []string{"_bucket", "_sum", "_count"} {
				all[name+suffix] = all[name]
			}
		}
	}
	files, _ := filepath.Glob(observabilityDir + "/dashboards/*.json")
	references := 0
	for _, file := range append(files, observabilityDir+"/rules.yml", runbooksPage, page) {
		text := strings.ReplaceAll(readText(t, file), `\"`, `"`)
		for _, m := range selectorPattern.FindAllStringSubmatch(text, -1) {
			references++
			metricLabels, ok := all[m[1]]
			if !ok {
				t.Errorf("%s uses unknown metric %s", file, m[1])
			}
			for _, l := range labelMatcherPattern.FindAllStringSubmatch(m[2], -1) {
				if ok && !slices.Contains(metricLabels, l[1]) {
					t.Errorf("%s: metric %s has no label %s", file, m[1], l[1])
				}
			}
		}
		for _, m := range labelValuesPattern.FindAllStringSubmatch(text, -1) {
			if !slices.Contains(all[m[1]], m[2]) {
				t.Errorf("%s: label_values uses unknown label %s of %s", file, m[2], m[1])
			}
		}
		for _, m := range groupByPattern.FindAllStringSubmatch(text, -1) {
			for _, l := range strings.Split(m[1], ", ") {
				if !slices.Contains(labels, l) {
					t.Errorf("%s groups by unknown label %s", file, l)
				}
			}
		}
	}
	if len(files) != 9 || references < 90 {
		t.Errorf("found %d dashboards and %d metric references, want 9 and at least 90", len(files), references)
	}
}

func TestDashboardPanelsSelectOneCluster(t *testing.T) {
	files, _ := filepath.Glob(observabilityDir + "/dashboards/*.json")
	for _, file := range files {
		var dashboard struct {
			Panels []struct {
				Type, Title, Description string
				FieldConfig              struct{ Defaults struct{ Unit string } }
				Targets                  []struct {
					Expr    string
					Instant bool
				}
			}
		}
		if err := json.Unmarshal([]byte(readText(t, file)), &dashboard); err != nil {
			t.Fatal(err)
		}
		for _, p := range dashboard.Panels {
			if p.Type == "row" {
				continue
			}
			if p.Description == "" || p.FieldConfig.Defaults.Unit == "" || len(p.Targets) == 0 {
				t.Errorf("panel %q needs a description, a unit and a query", p.Title)
			}
			for _, q := range p.Targets {
				if len(selectorPattern.FindAllString(q.Expr, -1)) != strings.Count(q.Expr, `cluster_id="$cluster"`) {
					t.Errorf("panel %q mixes clusters: %s", p.Title, q.Expr)
				}
				if p.Type == "stat" && !q.Instant {
					t.Errorf("panel %q shows stale values; use an instant query", p.Title)
				}
			}
		}
	}
}

type alertRule struct {
	Alert, Expr         string
	Labels, Annotations map[string]string
}

func readAlertRules(t *testing.T) (all []alertRule) {
	t.Helper()
	var rules struct{ Groups []struct{ Rules []alertRule } }
	if err := yaml.Unmarshal([]byte(readText(t, observabilityDir+"/rules.yml")), &rules); err != nil {
		t.Fatal(err)
	}
	for _, g := range rules.Groups {
		all = append(all, g.Rules...)
	}
	return slices.DeleteFunc(all, func(r alertRule) bool { return r.Alert == "" })
}

// problemAlertPattern extracts the lowest severity and the excluded kinds from an alert on cluster
// problems.
var problemAlertPattern = regexp.MustCompile(
	`^(?:max by \([^)]+\) \()?troupe:cluster_problems:max\{severity=~?"(\w+)[^"]*"(?:, kind![=~]"([^"]+)")?\}\)? > 0`)

func TestAlertsHaveTestsAndRunbooks(t *testing.T) {
	tests, runbooks := readText(t, observabilityDir+"/rules_test.yml"), readText(t, runbooksPage)
	for _, r := range readAlertRules(t) {
		if !strings.Contains(tests, "alertname: "+r.Alert+"\n") {
			t.Errorf("%s has no test in rules_test.yml", r.Alert)
		}
		entry, anchor := "## "+r.Alert+"\n", strings.ToLower(r.Alert)
		if problemAlertPattern.MatchString(r.Expr) {
			entry, anchor = "| `"+r.Alert+"` |", "{{ $labels.kind }}"
		}
		if !strings.Contains(runbooks, entry) ||
			!strings.HasSuffix(r.Annotations["runbook_url"], "/runbooks.md#"+anchor) {
			t.Errorf("%s needs a runbook and a link to it", r.Alert)
		}
	}
}

// The instance label is a scrape address or a long ID, so it differs from the node's name elsewhere.
func TestAlertsIdentifyNodesByID(t *testing.T) {
	for _, r := range readAlertRules(t) {
		summary := r.Annotations["summary"]
		if strings.Contains(r.Expr+summary, "instance") {
			t.Errorf("%s uses the instance label instead of %s", r.Alert, nodeLabel)
		}
		if strings.Contains(summary, "$labels.node_id") && r.Labels["node"] != "{{ $labels.node_id }}" {
			t.Errorf("%s names a node, but has no node label", r.Alert)
		}
	}
}

func TestProblemKindsHaveAlertsAndRunbooks(t *testing.T) {
	rules, runbooks := readAlertRules(t), readText(t, runbooksPage)
	for _, k := range clusterhealth.Kinds() {
		kind, severity := string(k), string(k.Severity())
		var severities []string
		for _, r := range rules {
			m := problemAlertPattern.FindStringSubmatch(r.Expr)
			coversKind := m != nil && m[1] == severity && !slices.Contains(strings.Split(m[2], "|"), kind)
			if r.Labels["kind"] == kind || coversKind {
				severities = append(severities, r.Labels["severity"])
			}
		}

		want := []string{severity}
		if k == clusterhealth.Moving { // routine work; a stalled move has another kind
			want = nil
		}
		if k == clusterhealth.NodeDown { // escalates after ten minutes
			want = []string{"critical", severity}
		}
		if !slices.Equal(severities, want) {
			t.Errorf("%s has alerts with the severities %v, want %v", kind, severities, want)
		}
		if section := "### " + kind + "\n\nSeverity: " + severity + ". "; !strings.Contains(runbooks, section) {
			t.Errorf("the runbooks lack a section that starts with %q", section)
		}
	}
}

func readText(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
