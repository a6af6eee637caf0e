package dashboards

import (
	"slices"
	"strings"
	"testing"
)

func TestDropExpiredChangesOnlyInstantSelectors(t *testing.T) {
	const rates = `rate(troupe_a[1m]) + rate(troupe_b{x="y"}[1m])`
	want := `(troupe_c{x="y"} unless timestamp(troupe_c{x="y"}) < scalar(` + expiryTime + `)) + ` + rates
	if got := dropExpired(`troupe_c{x="y"} + ` + rates); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The instance label is an address for scraped metrics, and includes the cluster ID for pushed ones.
func TestPanelsIdentifyNodesByID(t *testing.T) {
	for _, b := range All {
		for _, p := range slices.Concat(b.Stats, b.Graphs()) {
			for _, q := range p.Queries {
				if strings.Contains(q.Expr, "instance") {
					t.Errorf("panel %q uses the instance label; use node_id", p.Title)
				}
			}
		}
	}
}

// GOMAXPROCS is at least 2, so a node that exhausts a limit of half a core would show 25%.
func TestOverviewComparesCPUWithQuota(t *testing.T) {
	panels := clusterBoard.Graphs()
	cpu := panels[slices.IndexFunc(panels, func(p Panel) bool { return p.Title == "CPU" })]

	if _, limit, _ := strings.Cut(cpu.Queries[0].Expr, " / "); !strings.Contains(limit, "troupe_process_cpu_limit") {
		t.Errorf("CPU usage is divided by %q, want the CPU limit", limit)
	}
}
