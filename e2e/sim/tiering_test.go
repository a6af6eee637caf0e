package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestTieredStorage(t *testing.T) {
	longtest.Require(t)
	reads := 0
	for seed := range seedCount(2) {
		scenario := []string{"tiered", "tiered-changes+shares"}[seed%2]
		o := world.Options{Seed: seed, Scenario: scenario, Duration: time.Minute}
		r := run(o, func(w *simulation) []Fault {
			defer func() { reads += w.Bucket.RemoteReads }()
			return w.runPlan()
		})
		for _, v := range r.Violations {
			t.Errorf("seed %d (%s): %v", seed, r.Scenario, v)
		}
		if seed == 0 && Run(o).Hash != r.Hash {
			t.Error("the scenario is not deterministic")
		}
	}
	if reads < 10 {
		t.Errorf("consumers caused %d remote reads, want at least 10", reads)
	}
}
