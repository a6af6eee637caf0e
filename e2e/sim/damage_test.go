package sim

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestDamageScenario(t *testing.T) {
	longtest.Require(t)

	repairs := 0
	for seed := range seedCount(8) {
		r := Run(world.Options{Seed: seed, Scenario: "damage"})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
		repairs += r.Repairs
	}

	if repairs == 0 {
		t.Error("no entry was repaired")
	}
}
