package sim

import (
	"maps"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestCrashWakesOnlyFollowersOfFailedNode(t *testing.T) {
	run(world.Options{Scenario: "basic", Exclude: allClientIndexes()}, func(w *simulation) []Fault {
		w.TimeScale = 1
		leaders, dead := w.setUpFailoverTopic(t), w.Machines[w.NodeIDs[0]]
		w.Crash(dead, world.KeepUnsyncedPrefix, "killed")
		for end := w.Now.Plus(2 * time.Second); w.Now < end; w.Run(w.Now.Plus(10 * time.Millisecond)) {
			for _, m := range w.RunningMachines() {
				for s, leader := range leaders {
					if leader != dead.ID && leader != m.ID && !m.Process.Node.Replica(s).IsIdle() {
						t.Errorf("the crash of n%d woke a follower of n%d in Raft group %d", dead.ID, leader, s)
						return nil
					}
				}
			}
		}
		return nil
	})
}

// The mailboxes of one node lag by more than an election timeout, while its peers have spare CPU time.
func TestSlowNodeRetainsLeaderships(t *testing.T) {
	const lag = 6 * time.Second
	r := run(world.Options{Scenario: "basic", Exclude: allClientIndexes()}, func(w *simulation) []Fault {
		w.TimeScale = 1
		raftGroups, slow := w.setUpFailoverTopic(t), w.Machines[w.NodeIDs[0]].Process.Node
		terms := func() map[storage.RaftGroupID]int32 {
			all := make(map[storage.RaftGroupID]int32)
			for s := range raftGroups {
				all[s] = slow.Replica(s).View().Epoch
			}
			return all
		}
		before := terms()
		// The first round ends the idle state, so that the second round delays the heartbeats.
		for _, cost := range []time.Duration{time.Microsecond, lag / failoverPartitions} {
			w.BatchCost = cost
			for _, p := range slow.Image().Topics[failoverTopic].Partitions {
				slow.Replica(p.RaftGroup).Send(&replica.SetDraining{}) // a no-op that wakes the replica
			}
			w.BatchCost = 0
			w.Run(w.Now.Plus(time.Millisecond))
		}
		if w.Run(w.Now.Plus(3 * lag)); !maps.Equal(terms(), before) {
			t.Errorf("terms = %v, want %v", terms(), before)
		}
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}

// More leaders fail than the survivors have election permits.
func TestLargeFailoverNeedsOneTermPerLostLeader(t *testing.T) {
	partitions := longtest.Size(300, 1800)
	r := run(world.Options{Scenario: "basic", Exclude: allClientIndexes()}, func(w *simulation) []Fault {
		w.TimeScale, w.Memory, w.BatchCost = 1, 4<<30, 100*time.Microsecond
		leaders, want := w.setUpPartitions(t, partitions), make(map[storage.RaftGroupID]int32)
		dead, survivor := w.Machines[w.NodeIDs[0]], w.Machines[w.NodeIDs[1]].Process.Node
		for s, leader := range leaders {
			if want[s] = survivor.Replica(s).View().Epoch; leader == dead.ID {
				want[s]++
			}
		}
		w.Crash(dead, world.KeepUnsyncedPrefix, "killed")
		w.Run(w.Now.Plus(5 * time.Second))
		maps.DeleteFunc(want, func(s storage.RaftGroupID, term int32) bool {
			return survivor.Replica(s).View().Epoch == term
		})
		if led := len(w.leaders()); led != partitions || len(want) > 0 {
			t.Errorf("got %d leaders and %d unexpected terms, want %d and 0", led, len(want), partitions)
		}
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}
