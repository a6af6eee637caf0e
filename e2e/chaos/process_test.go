//go:build linux

package chaos

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// seed returns E2E_SEED if set, and a time-based seed otherwise.
func seed(t *testing.T) uint64 {
	t.Helper()
	s, err := strconv.ParseUint(os.Getenv("E2E_SEED"), 10, 64)
	if err != nil {
		s = uint64(time.Now().UnixNano())
	}
	t.Logf("E2E_SEED=%d", s)
	return s
}

// TestProcessFaults kills and pauses nodes under a load of idempotent, transactional and plain
// producers and a consumer group, then checks the history. It does not require root.
func TestProcessFaults(t *testing.T) {
	plan := Plan{Seed: seed(t), Nodes: 3, Kinds: []string{"kill", "pause"}}
	rounds := plan.Mixed(1, 1, 2)
	if longtest.Enabled {
		rounds = append(plan.SingleFaultRounds(0), Round{{Kind: "kill", Nodes: []int{1, 2, 3}, Duration: time.Second}})
		rounds = append(rounds, plan.Mixed(1, 2, 3)...)
	}
	Start(t, Config{local: true}).Episode(t.Context(), rounds)
}

// Nodes of both clusters are killed during backups and mirroring. "task chaos" covers all faults.
func TestBackupAndMirrorSurviveKills(t *testing.T) {
	longtest.Require(t)
	plan := Plan{Seed: seed(t), Nodes: 3, Kinds: []string{"kill"}}
	Start(t, Config{local: true, Standby: true}).
		Episode(t.Context(), plan.WithStandbyKills(0, plan.SingleFaultRounds(0)))
}
