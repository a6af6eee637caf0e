//go:build linux

package chaos

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// startTest is like Start, but the run does not depend on the machine's speed.
func startTest(t *testing.T, cfg Config) *Run {
	t.Helper()
	cfg.tolerateStalls = true
	return Start(t, cfg)
}

// TestProcessFaults kills and pauses nodes under a load of idempotent, transactional and plain
// producers and a consumer group, then checks the history. It does not require root.
func TestProcessFaults(t *testing.T) {
	plan := Plan{Seed: longtest.Seed(t), Nodes: 3, Kinds: []string{"kill", "pause"}}
	rounds := plan.Mixed(1, 1, 2)
	if longtest.Enabled {
		rounds = append(plan.SingleFaultRounds(0), Round{{Kind: "kill", Nodes: []int{1, 2, 3}, Duration: time.Second}})
		rounds = append(rounds, plan.Mixed(1, 2, 3)...)
	}
	startTest(t, Config{local: true}).Episode(t.Context(), rounds)
}

// Nodes of both clusters are killed during backups and mirroring. "task chaos" covers all faults.
func TestBackupAndMirrorSurviveKills(t *testing.T) {
	longtest.Require(t)
	plan := Plan{Seed: longtest.Seed(t), Nodes: 3, Kinds: []string{"kill"}}
	startTest(t, Config{local: true, Standby: true}).
		Episode(t.Context(), plan.WithStandbyKills(0, plan.SingleFaultRounds(0)))
}
