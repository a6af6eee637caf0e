package sim

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const concurrentTopics = 30

// Topics and partitions that clients create concurrently through different nodes are balanced by their initial
// placement, without any reassignment.
func TestPlacementBalancesConcurrentCreation(t *testing.T) {
	// Once a topic has a partition on every node, only the totals determine the node of its next partition.
	for seed, sizes := range [][]int{{1}, {1}, {1}, {5, 6}} {
		runPlacement(t, uint64(seed), func(w *simulation) {
			for _, partitions := range sizes {
				w.After(0, func() { w.growTopics(w.NodeIDs, partitions) })
				w.Run(w.Now.Plus(10 * time.Second))
				w.checkInitialPlacement(t, w.NodeIDs, partitions)
			}
		})
	}
}

// The metadata leader crashes at different stages of concurrent topic creation. Retries create every topic.
func TestPlacementSurvivesMetadataLeaderFailover(t *testing.T) {
	for seed, created := range []int{0, 1, concurrentTopics / 2} {
		runPlacement(t, uint64(seed), func(w *simulation) {
			leader := w.Machines[w.RunningMachines()[0].Process.Node.MetaLeader()]
			survivors := slices.DeleteFunc(slices.Clone(w.NodeIDs), func(id metadata.NodeID) bool {
				return id == leader.ID
			})
			w.After(0, func() { w.growTopics(survivors, 1) })
			deadline := w.Now.Plus(10 * time.Second)
			for len(leader.Process.Node.Image().Topics) < created && w.Now < deadline {
				w.Run(w.Now.Plus(50 * time.Microsecond))
			}
			w.Crash(leader, world.KeepUnsyncedPrefix, "metadata leader crashes during topic creation")
			w.Run(w.Now.Plus(20 * time.Second))
			for _, id := range survivors {
				if got := len(w.Machines[id].Process.Node.Image().Topics); got != concurrentTopics {
					t.Errorf("seed %d: node %d has %d topics, want %d", seed, id, got, concurrentTopics)
				}
			}
		})
	}
}

// runPlacement runs test on an idle five-node cluster.
func runPlacement(t *testing.T, seed uint64, test func(*simulation)) {
	r := run(world.Options{Seed: seed, Scenario: "five-replicas", Nodes: 5}, func(w *simulation) []Fault {
		w.TimeScale = 1
		for _, id := range w.NodeIDs {
			w.Start(w.Machines[id])
		}
		w.Run(world.Instant(15 * time.Second))
		test(w)
		return nil
	})
	for _, v := range r.Violations {
		t.Errorf("seed %d: %v", seed, v)
	}
}

// growTopics starts one client per topic, distributed over nodes. Each client creates its single-replica topic or
// adds partitions to it, and retries until it succeeds.
func (sim *simulation) growTopics(nodes []metadata.NodeID, partitions int) {
	for i := range concurrentTopics {
		name, node := fmt.Sprint("placed-", i), nodes[i%len(nodes)]
		var request kmsg.Request = &kmsg.CreateTopicsRequest{
			Version: 7, TimeoutMillis: 5000,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: int32(partitions), ReplicationFactor: 1}},
		}
		if sim.Machines[node].Process.Node.Image().Topics[name] != nil {
			request = &kmsg.CreatePartitionsRequest{
				Version: 3, TimeoutMillis: 5000,
				Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: int32(partitions)}},
			}
		}
		sim.Spawn(fmt.Sprint(name, "-", partitions), func(c *clients.Client) {
			for {
				c.Request(node, request)
				topic := sim.Machines[node].Process.Node.Image().Topics[name]
				if topic != nil && len(topic.Partitions) == partitions {
					return
				}
				c.SleepUpTo(100 * time.Millisecond)
			}
		})
	}
}

// checkInitialPlacement verifies that all nodes have the same number of replicas and that no replica was reassigned.
func (sim *simulation) checkInitialPlacement(t *testing.T, nodes []metadata.NodeID, partitions int) {
	t.Helper()
	got, want := make(map[metadata.NodeID]int), make(map[metadata.NodeID]int)
	for _, id := range nodes {
		want[id] = concurrentTopics * partitions / len(nodes)
	}
	for _, topic := range sim.Image().Topics {
		for _, p := range topic.Partitions {
			if r := p.Replicas[0]; slices.Contains(p.InitialReplicas, r.ID) {
				got[r.Node]++
			}
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("seed %d: initially placed replicas by node = %v, want %v", sim.Options.Seed, got, want)
	}
}
