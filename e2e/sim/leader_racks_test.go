package sim

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// Five nodes in five racks replicate every partition, and the racks of nodes 3 and 4 are preferred.
// The leaders of user and internal topics stay on these nodes whenever one of them is up.
func TestLeaderRacksFailOverAndReturn(t *testing.T) {
	longtest.Require(t)
	const settleTime = 8 * time.Second

	for seed := range seedCount(2) {
		options := world.Options{Seed: seed, Scenario: "five-replicas", Nodes: 5, Exclude: []int{adminClientIndex}}
		r := run(options, func(w *simulation) []Fault {
			expectLeadersOn := func(situation string, within time.Duration, want ...metadata.NodeID) {
				w.Run(w.Now.Plus(within))
				if got := w.leaderNodes(); !slices.Equal(got, want) {
					t.Errorf("seed %d: %s: the leaders are on nodes %v, want %v", seed, situation, got, want)
				}
			}

			w.TimeScale = 1
			w.Settings = map[string]string{"offsets.topic.num.partitions": "5", "offsets.topic.replication.factor": "5"}
			w.startCluster()
			expectLeadersOn("without a preference", 15*time.Second, 0, 1, 2, 3, 4)

			w.setLeaderRacks(w.Rack(3) + "," + w.Rack(4))
			expectLeadersOn("with a preference", settleTime, 3, 4)

			// The balancer runs once per second, so it cannot have corrected all transfers yet.
			w.stopGracefully(w.Machines[3], func() bool { return false })
			expectLeadersOn("after a shutdown", 300*time.Millisecond, 4)

			w.Crash(w.Machines[4], world.KeepUnsyncedPrefix, "the last node in the preferred racks crashes")
			w.Run(w.Now.Plus(settleTime))
			if slices.Contains(w.leaderNodes(), noNode) {
				t.Errorf("seed %d: a partition has no leader while the preferred racks are down", seed)
			}

			w.Start(w.Machines[3])
			expectLeadersOn("after one node has returned", settleTime, 3)

			w.Start(w.Machines[4])
			expectLeadersOn("after both nodes have returned", 2*settleTime, 3, 4)

			before := w.leaderEpochs()
			w.Run(w.Now.Plus(settleTime))
			if got := w.leaderEpochs(); !maps.Equal(got, before) {
				t.Errorf("seed %d: the leader epochs changed from %v to %v, want stable leaders", seed, before, got)
			}
			if problem := w.describeIncompleteRecovery(); problem != "" {
				t.Errorf("seed %d: %s", seed, problem)
			}
			return nil
		})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}

func (sim *simulation) setLeaderRacks(racks string) {
	sim.Spawn("operator", func(c *clients.Client) {
		o := &operator{Client: c, world: sim, retryTimeout: shortRetryTimeout}
		change := &metadata.AlterConfigs{
			Node: new(metadata.DefaultNode), Set: map[string]*string{configdef.DefaultLeaderRacks: &racks},
		}
		o.requireSuccess("set the leader racks", o.submitCommand(noNode, metadata.Command{AlterConfigs: change}))
	})
}

// leaderNodes returns the nodes that lead a partition according to node 0. It includes noNode if a
// partition has no leader.
func (sim *simulation) leaderNodes() []metadata.NodeID {
	witness := sim.Machines[0].Process.Node
	nodes := make(map[metadata.NodeID]bool)
	for _, topic := range witness.Image().Topics {
		for _, p := range topic.Partitions {
			if leader := witness.Leadership(p.RaftGroup); leader.Known {
				nodes[leader.Node] = true
			} else {
				nodes[noNode] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(nodes))
}

// leaderEpochs returns the leader epoch of each partition according to node 0.
func (sim *simulation) leaderEpochs() map[string]int32 {
	witness := sim.Machines[0].Process.Node
	epochs := make(map[string]int32)
	for _, topic := range witness.Image().Topics {
		for _, p := range topic.Partitions {
			epochs[clusterhealth.PartitionName(p)] = witness.Leadership(p.RaftGroup).Epoch
		}
	}
	return epochs
}
