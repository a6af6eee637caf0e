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

const failoverTopic, failoverPartitions = "many", 120

// After a node is killed, its partitions get new leaders within a second, without waiting for the
// election timeout. Other partitions retain their leaders.
func TestFailoverCompletesWithinOneSecond(t *testing.T) {
	for seed := range uint64(2) {
		r := run(world.Options{Seed: seed, Scenario: "basic", Exclude: allClientIndexes()},
			func(w *simulation) []Fault {
				w.TimeScale = 1
				before := w.setUpFailoverTopic(t)
				dead := w.Machines[w.NodeIDs[0]]
				killed := w.Now
				w.Crash(dead, world.KeepUnsyncedPrefix, "killed")
				for w.Now < killed.Plus(time.Second) {
					w.Run(w.Now.Plus(10 * time.Millisecond))
					for s, leader := range w.leaders() {
						if before[s] != dead.ID && leader != before[s] {
							t.Errorf("seed %d: leader of Raft group %d changed from n%d to n%d after unrelated node n%d crashed",
								seed, s, before[s], leader, dead.ID)
							before[s] = leader
						}
					}
				}
				if led := len(w.leaders()); led != failoverPartitions {
					t.Errorf("seed %d: 1s after n%d crashed, got %d partitions with a leader, want %d",
						seed, dead.ID, led, failoverPartitions)
				}
				return nil
			})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}

// The surviving replicas become idle while a node is down.
func TestRaftGroupsIdleWhileNodeIsDown(t *testing.T) {
	r := run(world.Options{Scenario: "basic", Exclude: allClientIndexes()}, func(w *simulation) []Fault {
		w.TimeScale = 1
		raftGroups, dead := w.setUpFailoverTopic(t), w.Machines[w.NodeIDs[0]]
		w.Crash(dead, world.KeepUnsyncedPrefix, "killed")
		w.Run(w.Now.Plus(5 * time.Second))
		active := 0
		for end := w.Now.Plus(3 * time.Second); w.Now < end; w.Run(w.Now.Plus(50 * time.Millisecond)) {
			for _, m := range w.RunningMachines() {
				for s := range raftGroups {
					if !m.Process.Node.Replica(s).IsIdle() {
						active++
					}
				}
			}
		}
		if active > 0 {
			t.Errorf("got %d samples of non-idle replicas, want 0", active)
		}
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}

// Nodes receive twice the load that their CPUs can process and lag by seconds. This must not
// trigger elections, which would sustain the overload.
func TestOverloadCausesNoElections(t *testing.T) {
	const cost, busy = 20 * time.Millisecond, 15 * time.Second
	run(world.Options{Scenario: "basic", Exclude: allClientIndexes()}, func(w *simulation) []Fault {
		w.TimeScale = 1
		before := w.setUpFailoverTopic(t)
		w.BatchCost = cost
		for end := w.Now.Plus(busy); w.Now < end; w.Run(w.Now.Plus(failoverPartitions * cost / 2)) {
			for _, m := range w.RunningMachines() {
				for s := range before {
					m.Process.Node.Replica(s).Send(&replica.SetDraining{}) // a no-op that wakes the replica
				}
			}
		}
		w.Run(w.Now.Plus(busy))
		if after := w.leaders(); !maps.Equal(after, before) {
			t.Errorf("leaders changed: %d partitions had a leader before the overload, %d after",
				len(before), len(after))
		}
		return nil
	})
}

// allClientIndexes returns the plan indexes of all default clients.
func allClientIndexes() (all []int) {
	for i := range defaultWorkloads {
		all = append(all, -1-i)
	}
	return all
}

// setUpFailoverTopic starts the cluster, creates the topic and returns its leaders. The first node
// must lead a third of the partitions.
func (sim *simulation) setUpFailoverTopic(t *testing.T) map[storage.RaftGroupID]metadata.NodeID {
	return sim.setUpPartitions(t, failoverPartitions)
}

// setUpPartitions is like setUpFailoverTopic with the given number of partitions.
func (sim *simulation) setUpPartitions(t *testing.T, count int) map[storage.RaftGroupID]metadata.NodeID {
	sim.startCluster()
	sim.Run(world.Instant(8 * time.Second))
	sim.Spawn("creator", func(c *clients.Client) {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = failoverTopic, int32(count), 3
		r := kmsg.NewPtrCreateTopicsRequest()
		r.Version, r.TimeoutMillis, r.Topics = 7, 5000, append(r.Topics, topic)
		for sim.Image().Topics[failoverTopic] == nil {
			c.Request(c.RandomNode(), r)
			c.SleepUpTo(time.Second)
		}
	})
	sim.Run(world.Instant(20 * time.Second))
	led := sim.leaders()
	if len(led) != count {
		t.Fatalf("got %d partitions with a leader, want %d", len(led), count)
	}
	each := make(map[metadata.NodeID]int)
	for _, n := range led {
		each[n]++
	}
	if n := each[sim.NodeIDs[0]]; n != count/3 {
		t.Fatalf("n%d leads %d of %d partitions", sim.NodeIDs[0], n, count)
	}
	return led
}

// leaders returns the leader node of each partition of failoverTopic.
func (sim *simulation) leaders() map[storage.RaftGroupID]metadata.NodeID {
	led := make(map[storage.RaftGroupID]metadata.NodeID)
	for _, m := range sim.RunningMachines() {
		topic := m.Process.Node.Image().Topics[failoverTopic]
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
