package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// Each seed runs one action of the scenario.
func TestMovesScenario(t *testing.T) {
	for seed, action := range longtest.Size(moveActions[:1], moveActions) {
		for _, v := range Run(world.Options{Seed: uint64(seed), Scenario: "moves", Duration: time.Second}).Violations {
			t.Errorf("%s: %v", action.description, v)
		}
	}
}
