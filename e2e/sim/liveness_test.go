package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// checkLiveness runs the liveness scenario with one fault per seed.
func checkLiveness(t *testing.T, nodes int, seeds uint64) {
	for seed := range seeds {
		r := Run(world.Options{Seed: seed, Scenario: "liveness", Nodes: nodes, Duration: time.Minute})
		for _, v := range r.Violations {
			t.Errorf("seed %d, %d nodes: %v", seed, nodes, v)
		}
	}
}

func TestLivenessDuringHungDisk(t *testing.T) {
	longtest.Require(t)
	checkLiveness(t, 3, 1)
}

func TestLivenessDuringEveryFaultType(t *testing.T) {
	longtest.Require(t)
	checkLiveness(t, 3, seedCount(12))
	checkLiveness(t, 5, seedCount(12))
}
