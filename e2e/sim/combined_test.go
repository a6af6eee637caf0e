package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestCombinedScenario(t *testing.T) {
	longtest.Require(t)
	runCombined(t, "combined", 4, "backups", "topic restores", "disk copies", "mirror audits", "promoted topics")
}

func TestCombinedScenarioWithSchemas(t *testing.T) {
	longtest.Require(t)
	runCombined(t, "combined-schemas", 2, "mirrored schemas", "restored schemas")
}

// runCombined checks that the runs pass, are deterministic and complete the wanted operations.
func runCombined(t *testing.T, scenario string, seeds uint64, wanted ...string) {
	outcomes := make(map[string]int)
	for seed := range seedCount(seeds) {
		o := world.Options{Seed: seed, Scenario: scenario, Duration: 3 * time.Minute}
		r := Run(o)
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
		for name, n := range r.Outcomes {
			outcomes[name] += n
		}
		if o.Trace = true; seed == 0 && Run(o).Hash != r.Hash {
			t.Error("the scenario is not deterministic")
		}
	}
	t.Log(outcomes)
	for _, name := range wanted {
		if outcomes[name] == 0 {
			t.Errorf("the runs completed no %s", name)
		}
	}
}
