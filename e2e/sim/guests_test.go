package sim

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// TestGuests: most seeds make the world that they made before there were consumer members, some
// have members of every kind, and all have if that is asked for.
func TestGuests(t *testing.T) {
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
		of, _, _ := strings.Cut(more.Name, "+")
		for _, g := range addons {
			if there := strings.Contains(more.Name, g.Name); !there && (of != "many" && of != "scant" || g.Name != "consumers") {
				t.Errorf("seed %d makes %s, without %s", seed, more.Name, g.Name)
			}
		}
		if !strings.HasPrefix(more.Name, strings.Split(k.Name, "+")[0]) || all.Nodes != o.Nodes {
			t.Errorf("seed %d makes %s of %d nodes, and %s of %d with everything", seed, k.Name, o.Nodes, more.Name, all.Nodes)
		}
	}
	if full < 70 || plain < 270 {
		t.Errorf("of 400 worlds %d have members of every kind, %d have not", full, plain)
	}
}
