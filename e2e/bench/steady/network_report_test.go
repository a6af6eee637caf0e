package steady

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func newTestNetworkReport() *networkReport {
	return &networkReport{
		environment: environment{Options: options{Window: 10 * time.Second}},
		Values: map[string]map[string]float64{
			troupe:     {"record": 72, "one.throughput": 12, "one.quiet": 240, "move.time": 60},
			kafka:      {"record": 74, "one.throughput": 1, "one.quiet": 2000, "move.time": 18},
			kafkaTuned: {"record": 73, "one.throughput": 6, "one.quiet": 98},
		},
	}
}

func TestNetworkReportComparesWithBetterKafka(t *testing.T) {
	got := newTestNetworkReport().markdown()

	for _, want := range []string{
		"bold in the table:\n\n- Quiet topic beside one saturated partition\n- Move at 20 Mbit/s\n\n",
		"in these rows:\n\n- One saturated partition at 70 ms\n\n",
		"| One record at 70 ms, ms | 70 | 72 | 74 | 73 |",
		"| Quiet topic beside one saturated partition, ms | 70 | **240** | 2000 | 98 |",
		"| Move at 20 Mbit/s, s | 15 | **over 60** | 18 | **failed** |",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the report lacks %q:\n%s", want, got)
		}
	}
}

func TestNetworkReportReplacesOnlyResultsOfPublishedPage(t *testing.T) {
	published, err := os.ReadFile("../../../docs/bench/network.md")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "network.md")
	if err := os.WriteFile(path, published, 0o600); err != nil {
		t.Fatal(err)
	}

	r := newTestNetworkReport()
	if err := r.save(filepath.Dir(path)); err != nil {
		t.Fatal(err)
	}

	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, results, _ := strings.Cut(string(page), resultsBegin)
	if !strings.HasPrefix(results, "\n"+r.markdown()) {
		t.Errorf("the page lacks the new results:\n%s", page)
	}
	for _, heading := range []string{"# Network benchmark\n", "## Method\n"} {
		if got := strings.Count(string(page), heading); got != 1 {
			t.Errorf("the page contains %q %d times, want once", heading, got)
		}
	}
}
