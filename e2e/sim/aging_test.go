package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// The run is long enough for the default limits of seven days. The nightly suite sim-aging simulates 180 days.
func TestAgingScenario(t *testing.T) {
	longtest.Require(t)
	r := Run(world.Options{Seed: 1, Scenario: "aging", Duration: 12 * 24 * time.Hour})
	for _, v := range r.Violations {
		t.Error(v)
	}
	for _, name := range []string{"audits after retention", "expirations", "mirror audits", "share deliveries"} {
		if r.Outcomes[name] == 0 {
			t.Errorf("the run completed no %s", name)
		}
	}
}
