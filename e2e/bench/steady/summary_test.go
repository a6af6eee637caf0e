package steady

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestSummaryShowsWinsAndLossesOfMeasuredRows(t *testing.T) {
	c := &comparison{Runs: []*run{
		{System: kafka, Values: map[string]float64{
			"bulk.steady": 40, "sequential.p99": 2, "crash.stall": 10, "json.p99": 30, "partitions.steady": 12,
		}},
		{System: troupe, Values: map[string]float64{
			"bulk.steady": 80, "sequential.p99": 8, "crash.stall": 0.5, "rate.p99": 30, "partitions.steady": 0,
		}},
		{System: troupeBadger, Values: map[string]float64{"bulk.steady": 20}},
	}}

	got := map[string]float64{}
	for _, bar := range c.summaryBars() {
		got[bar.title] = bar.advantage()
	}
	want := map[string]float64{
		"Bulk produce":                      2,
		"Bulk produce without extent files": 0.5,
		"One record at a time, p99":         0.25,
		"Longest producer stall":            20,
	}
	if !maps.Equal(got, want) {
		t.Errorf("advantages are %v, want %v", got, want)
	}

	image := renderSummary(c.summaryBars())
	for _, label := range []string{">20×<", ">0.5 vs. 10 s<", ">8 vs. 2 ms<"} {
		if !strings.Contains(image, label) {
			t.Errorf("plot lacks %q:\n%s", label, image)
		}
	}
}

func TestSummaryComparesNetworkResultsWithTunedKafka(t *testing.T) {
	report := &networkReport{Values: map[string]map[string]float64{
		troupe:     {"transaction": 400, "one.throughput": 12, "one.quiet": 200, "catch-up.time": 12, "record": 72},
		kafkaTuned: {"transaction": 800, "one.throughput": 3, "one.quiet": 100, "catch-up.time": 9, "record": 74},
		kafka:      {"transaction": 900, "one.throughput": 1, "one.quiet": 5000, "catch-up.time": 11, "record": 73},
	}}

	got := map[string]float64{}
	for _, bar := range report.summaryBars() {
		got[bar.key] = bar.advantage()
	}

	want := map[string]float64{"transaction": 2, "one.throughput": 4, "one.quiet": 0.5, "catch-up.time": 0.75}
	if !maps.Equal(got, want) {
		t.Errorf("advantages are %v, want %v", got, want)
	}
}

// A mistyped key would silently remove its bar.
func TestSummaryRowsExistInReport(t *testing.T) {
	for _, s := range summaryRows {
		if !slices.ContainsFunc(rows, func(r row) bool { return r.key == s.key }) {
			t.Errorf("the report has no row %q", s.key)
		}
	}
}
