//go:build linux && root

package chaos

import (
	"regexp"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// TestFaults injects each fault type once, then random combinations.
func TestFaults(t *testing.T) {
	hosts.Require(t)
	plan := Plan{Seed: longtest.Seed(t), Nodes: 3, Kinds: Names()}
	r := startTest(t, Config{Damage: true})
	r.Episode(t.Context(), plan.SingleFaultRounds(0))
	full := regexp.MustCompile("disk is (nearly )?full")
	if !slices.ContainsFunc(r.Cluster.Nodes, func(n *cluster.Node) bool { return n.LogMatches(full) }) {
		t.Error("no node logged the disk-full condition")
	}
	r.Episode(t.Context(), plan.Mixed(1, 5, 3))
}

// All nodes lose power at a random moment, and again while one disk is stalled.
func TestPowerLoss(t *testing.T) {
	hosts.Require(t)
	plan := Plan{Seed: longtest.Seed(t), Nodes: 3}
	r := startTest(t, Config{})
	r.Episode(t.Context(), plan.PowerLosses(0, 2))
}

// Writes resume while a fault persists. The limit tolerates an overloaded machine; the simulator and
// "task chaos -- --liveness 15s" check the actual bound.
func TestPersistentFaults(t *testing.T) {
	hosts.Require(t)
	plan := Plan{Seed: longtest.Seed(t), Nodes: 3, Kinds: []string{"stuck-disk", "partial"}}
	startTest(t, Config{}).Episode(t.Context(), plan.Persistent(0, polltest.HangTimeout))
}
