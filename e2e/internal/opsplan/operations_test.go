package opsplan

import (
	"math/rand/v2"
	"testing"
)

// Generated operations target existing nodes, respect the cluster size limits and leave enough
// nodes for all replicas.
func TestPlan(t *testing.T) {
	kinds := Names()
	seen := map[string]bool{}
	for seed := range uint64(100) {
		w := clusterModel{t: t, seed: seed, members: map[int]bool{1: true, 2: true, 3: true}, maintenanceNode: -1}
		c := Cluster{Members: []int{1, 2, 3}, Partitions: 3, Replicas: 3}
		for i, op := range Plan(rand.New(rand.NewPCG(seed, 1)), c, 50, kinds) {
			seen[op.Kind] = true
			w.opIndex = i
			w.applyOperation(op)
		}
	}
	if len(seen) != len(kinds) {
		t.Errorf("got operation types %v, want all types", seen)
	}
}

// clusterModel applies and validates a plan.
type clusterModel struct {
	t               *testing.T
	seed            uint64
	opIndex         int
	members         map[int]bool
	maintenanceNode int
	readers         int
	lastJoinedID    int // node IDs must not be reused
}

func (m *clusterModel) applyOperation(op Operation) {
	fail := func(reason string) { m.t.Fatalf("seed %d, operation %d, %s: %s", m.seed, m.opIndex, op, reason) }
	switch op.Kind {
	case "join":
		if m.members[op.Node] || op.Node <= m.lastJoinedID {
			fail("node ID reused")
		}
		m.members[op.Node], m.lastJoinedID = true, op.Node
	case "reassign":
		for _, n := range op.Replicas {
			if !m.members[n] {
				fail("replica assigned to an unknown node")
			}
		}
		if len(op.Replicas) != 3 {
			fail("replication factor changed")
		}
	case "readers":
		m.readers = op.Readers
	default:
		if !m.members[op.Node] {
			fail("no such node")
		}
	}
	switch op.Kind {
	case "maintenance":
		switch m.maintenanceNode {
		case -1:
			m.maintenanceNode = op.Node
		case op.Node:
			m.maintenanceNode = -1
		default:
			fail("a second node in maintenance")
		}
	case "decommission", "lose", "cancel", "replace":
		if op.Node == m.maintenanceNode {
			fail("target node is in maintenance")
		}
		if op.Kind != "replace" && len(m.members)-1 < 3+m.readers {
			fail("too few nodes are left for the replicas")
		}
		if op.Kind == "decommission" || op.Kind == "lose" {
			delete(m.members, op.Node)
		}
	}
	if len(m.members) < max(MinNodes, 3+m.readers) || len(m.members) > MaxNodes {
		fail("cluster size out of range")
	}
}
