package sim

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// The first two episodes are a catch-up and a move. The long tier runs each episode on two links.
func TestSlowLinksScenario(t *testing.T) {
	for seed := range seedCount(longtest.Size(2, 2*uint64(len(slowLinkEpisodes)))) {
		r := Run(world.Options{Seed: seed, Scenario: "slow-links", Trace: testing.Verbose()})
		for _, v := range r.Violations {
			t.Errorf("seed %d (%s): %v", seed, r.Plan[0].Description, v)
		}

		for _, line := range r.Trace {
			if strings.Contains(line, "links have") || strings.Contains(line, "transfer finished") {
				t.Logf("seed %d: %s", seed, line)
			}
		}
	}
}
