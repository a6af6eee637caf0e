package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestMinISRScenario(t *testing.T) {
	for seed := range longtest.Size[uint64](1, 10) {
		for _, v := range Run(world.Options{Seed: seed, Scenario: "min-isr", Duration: 30 * time.Second}).Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}
