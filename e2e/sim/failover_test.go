package sim

import (
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const crowdedTopic, crowdedPartitions = "many", 120

// TestADeadNodesPartitionsAreLedAgain: a node that leads a third of many partitions is killed. All
// of them are led again within a second, by the first election and not after the time that a silent
// leader is given, and no other partition changes its leader.
func TestADeadNodesPartitionsAreLedAgain(t *testing.T) {
	for seed := range uint64(2) {
		r := run(world.Options{Seed: seed, Scenario: "plain", Exclude: everybody()}, func(w *scene) []Fault {
			w.TimeScale = 1
			before := w.crowded(t)
			dead := w.Machines[w.NodeIDs[0]]
			killed := w.Now
			w.Crash(dead, world.KeepUnsyncedPrefix, "it is killed")
			for w.Now < killed.Plus(time.Second) {
				w.Run(w.Now.Plus(10 * time.Millisecond))
				for s, leader := range w.leaders() {
					if before[s] != dead.ID && leader != before[s] {
						t.Errorf("seed %d: shard %d was led by n%d, and is by n%d since n%d is dead", seed, s, before[s], leader, dead.ID)
						before[s] = leader
					}
				}
			}
			if led := len(w.leaders()); led != crowdedPartitions {
				t.Errorf("seed %d: a second after n%d died %d of %d partitions are led", seed, dead.ID, led, crowdedPartitions)
			}
			return nil
		})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}

// TestShardsRestWhileANodeIsAway: the replicas that are left are idle while a node is dead.
func TestShardsRestWhileANodeIsAway(t *testing.T) {
	r := run(world.Options{Scenario: "plain", Exclude: everybody()}, func(w *scene) []Fault {
		w.TimeScale = 1
		raftGroups, dead := w.crowded(t), w.Machines[w.NodeIDs[0]]
		w.Crash(dead, world.KeepUnsyncedPrefix, "it is killed")
		w.Run(w.Now.Plus(5 * time.Second))
		awake := 0
		for end := w.Now.Plus(3 * time.Second); w.Now < end; w.Run(w.Now.Plus(50 * time.Millisecond)) {
			for _, m := range w.RunningMachines() {
				for s := range raftGroups {
					if !m.Process.Node.Replica(s).IsIdle() {
						awake++
					}
				}
			}
		}
		if awake > 0 {
			t.Errorf("replicas were found awake %d times while nothing happened", awake)
		}
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}

// TestABusyClusterKeepsItsLeaders: nodes get twice the turns that they have the processor for, and
// are seconds behind. Nobody takes a leader for silent because of that: the elections would keep
// the nodes busy for ever.
func TestABusyClusterKeepsItsLeaders(t *testing.T) {
	const cost, busy = 20 * time.Millisecond, 15 * time.Second
	run(world.Options{Scenario: "plain", Exclude: everybody()}, func(w *scene) []Fault {
		w.TimeScale = 1
		before := w.crowded(t)
		w.BatchCost = cost
		for end := w.Now.Plus(busy); w.Now < end; w.Run(w.Now.Plus(crowdedPartitions * cost / 2)) {
			for _, m := range w.RunningMachines() {
				for s := range before {
					m.Process.Node.Replica(s).Send(&replica.SetDraining{}) // it wakes, and changes nothing
				}
			}
		}
		w.Run(w.Now.Plus(busy))
		if after := w.leaders(); !maps.Equal(after, before) {
			t.Errorf("of %d partitions %d are led afterwards, or not all by whom they were", len(before), len(after))
		}
		return nil
	})
}

// everybody are the numbers of all clients.
func everybody() (all []int) {
	for i := range defaultWorkloads {
		all = append(all, -1-i)
	}
	return all
}

// crowded makes the partitions and tells who leads them once all are led, the dead node of the
// story a third of them.
func (w *scene) crowded(t *testing.T) map[storage.RaftGroupID]metadata.NodeID {
	w.begun()
	w.Run(world.Instant(8 * time.Second))
	w.Spawn("creator", func(c *clients.Client) {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = crowdedTopic, crowdedPartitions, 3
		r := kmsg.NewPtrCreateTopicsRequest()
		r.Version, r.TimeoutMillis, r.Topics = 7, 5000, append(r.Topics, topic)
		for w.Image().Topics[crowdedTopic] == nil {
			c.Request(c.RandomNode(), r)
			c.SleepUpTo(time.Second)
		}
	})
	w.Run(world.Instant(20 * time.Second))
	led := w.leaders()
	if len(led) != crowdedPartitions {
		t.Fatalf("%d of %d partitions are led", len(led), crowdedPartitions)
	}
	each := make(map[metadata.NodeID]int)
	for _, n := range led {
		each[n]++
	}
	if n := each[w.NodeIDs[0]]; n != crowdedPartitions/3 {
		t.Fatalf("n%d leads %d of %d partitions", w.NodeIDs[0], n, crowdedPartitions)
	}
	return led
}

// leaders tells where the partitions of the crowded topic are led.
func (w *scene) leaders() map[storage.RaftGroupID]metadata.NodeID {
	led := make(map[storage.RaftGroupID]metadata.NodeID)
	for _, m := range w.RunningMachines() {
		topic := m.Process.Node.Image().Topics[crowdedTopic]
		if topic == nil {
			continue
		}
		for _, p := range topic.Partitions {
			if ref := m.Process.Node.Replica(p.RaftGroup); ref != nil && ref.View().Role == replica.Leader {
				led[p.RaftGroup] = m.ID
			}
		}
	}
	return led
}
