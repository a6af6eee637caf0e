package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestSchemaRegistry(t *testing.T) {
	longtest.Require(t)
	registered := 0
	for seed := range seedCount(2) {
		o := world.Options{Seed: seed, Scenario: "registry", Duration: time.Minute}
		r := run(o, func(w *simulation) []Fault {
			defer func() { registered += w.RegisteredSchemas() }()
			return w.runPlan()
		})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
		if seed == 0 && Run(o).Hash != r.Hash {
			t.Error("the scenario is not deterministic")
		}
	}
	if registered < 50 {
		t.Errorf("clients registered %d schemas, want at least 50", registered)
	}
}
