package telemetry

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const observabilityDir = "../../../deploy/observability"

var (
	// Patterns that extract metric and label names from PromQL.
	selectorPattern     = regexp.MustCompile(`\b(troupe_[a-z0-9_]+)(?:\{([^}]*)\})?`)
	labelMatcherPattern = regexp.MustCompile(`([a-z_]+)(?:!=|=~|=)`)
	groupByPattern      = regexp.MustCompile(`\bby \(([^)]*)\)`)
	labelValuesPattern  = regexp.MustCompile(`label_values\((troupe_[a-z0-9_]+), (\w+)\)`)
)

// prometheusLabels are added by Prometheus and its text format.
var prometheusLabels = []string{"instance", "job", "le"}

// Dashboards and rules refer only to existing metrics and labels.
func TestDashboardsAndRulesUseExistingMetrics(t *testing.T) {
	all := make(map[string][]string)
	var labels []string
	for _, f := range allFamilies(nil, nil) {
		all[f.name] = slices.Concat(f.labels, prometheusLabels)
		labels = append(labels, all[f.name]...)
		if f.kind == histogram {
			for _, suffix := range []string{"_bucket", "_sum", "_count"} {
				all[f.name+suffix] = all[f.name]
			}
		}
	}
	files, _ := filepath.Glob(observabilityDir + "/dashboards/*.json")
	references := 0
	for _, file := range append(files, observabilityDir+"/rules.yml") {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text := strings.ReplaceAll(string(b), `\"`, `"`)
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
	if len(files) != 6 || references < 90 {
		t.Errorf("found %d dashboards and %d metric references, want 6 and at least 90", len(files), references)
	}
}
