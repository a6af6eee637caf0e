package sim

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// About a quarter of the seeds get the group add-ons. AllWorkloads enables them without changing
// the base scenario.
func TestScenarioAddons(t *testing.T) {
	full, plain := 0, 0
	for seed := range uint64(400) {
		o := world.Options{Seed: seed}
		k, _ := resolveScenario(&o)
		newer := strings.Contains(k.Name, "+consumers")
		if strings.Contains(k.Name, "+streams") || strings.Contains(k.Name, "+shares") || newer {
			full++
		} else {
			plain++
		}
		all := world.Options{Seed: seed, AllWorkloads: true}
		more, _ := resolveScenario(&all)
		base, _, _ := strings.Cut(more.Name, "+")
		for _, g := range addons {
			if present := strings.Contains(more.Name, g.Name); !present &&
				(base != "many-groups" && base != "low-memory" || g.Name != "consumers") {
				t.Errorf("seed %d: scenario %s lacks add-on %s", seed, more.Name, g.Name)
			}
		}
		if !strings.HasPrefix(more.Name, strings.Split(k.Name, "+")[0]) || all.Nodes != o.Nodes {
			t.Errorf("seed %d: got %s with %d nodes, but %s with %d under AllWorkloads",
				seed, k.Name, o.Nodes, more.Name, all.Nodes)
		}
	}
	if full < 70 || plain < 270 {
		t.Errorf("got %d seeds with group add-ons and %d without, want at least 70 and 270", full, plain)
	}
}
