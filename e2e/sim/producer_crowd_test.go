package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestProducerCrowdScenario(t *testing.T) {
	longtest.Require(t)

	for seed := range seedCount(4) {
		r := Run(world.Options{Seed: seed, Scenario: "producer-crowd", Duration: time.Minute})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
		if want := 2 * partition.MaxRejectedBatches; r.Acked < want {
			t.Errorf("seed %d: %d records were acknowledged, want at least %d", seed, r.Acked, want)
		}
	}
}
