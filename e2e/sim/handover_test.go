package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// pulse writes to a partition all the time, to whoever leads it, until over says so, and returns
// the longest time in which nothing was acknowledged.
func pulse(c *clients.Client, at clients.Partition, over *bool) (longest time.Duration, until world.Instant) {
	w := c.World
	last := world.Instant(0)
	for !*over && !w.Stopping {
		if n, ok := c.Leaders[at]; !ok || w.Machines[n].Process == nil || !w.Machines[n].Process.Serving {
			c.RefreshMetadata()
		}
		if _, ok := c.Leaders[at]; !ok {
			c.Wait(3 * time.Millisecond)
			continue
		}
		p := c.NewBatch(at, false)
		if c.SendBatch(p) {
			if o := c.AwaitProduce(p); o.Code == 0 && o.Err == nil {
				w.RecordAck(p, o.Base)
				if d := time.Duration(w.Now - last); last > 0 && d > longest {
					longest, until = d, w.Now
				}
				last = w.Now
			}
		}
		c.Wait(2 * time.Millisecond)
	}
	return longest, until
}

// unwritable is the longest virtual time for which a partition may take no records while it is
// handed over as planned.
const unwritable = 100 * time.Millisecond

// TestPlannedHandOversAreShort: an operator has nodes join and leave, restarts them in order, takes
// them out of the lead and reassigns partitions. Nothing fails meanwhile, so no partition is
// without a leader that takes records for longer than a hand-over takes.
func TestPlannedHandOversAreShort(t *testing.T) {
	longtest.Require(t)
	planned := []string{"join", "decommission", "maintenance", "reassign", "readers", "restart"}
	for seed := range seeds(4) {
		r := run(world.Options{Seed: seed, Scenario: "plain", Operations: 12}, func(w *scene) []Fault {
			w.TimeScale = 1
			plan := w.operationsToFaults(opsplan.Plan(w.Random, opsplan.Cluster{Partitions: clients.MainPartitions, Replicas: w.Replicas, Members: []int{0, 1, 2}}, 12, planned))
			for i := range plan {
				plan[i].Number = i + 1
			}
			w.begun()
			w.Run(world.Instant(15 * time.Second))
			over := false
			w.pulses(t, &over)
			w.runOperations(plan)
			over = true
			w.Run(w.Now.Plus(5 * time.Second))
			return plan
		})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}

// pulses has every partition of the main topic written to until over says so; none may then have
// taken nothing for too long.
func (w *scene) pulses(t *testing.T, over *bool) {
	for n := range int32(clients.MainPartitions) {
		w.Spawn("pulse", func(c *clients.Client) {
			longest, until := pulse(c, clients.Partition{Topic: clients.MainTopic, Number: n}, over)
			t.Logf("seed %d: partition %d took nothing for %s at most, until %s", w.Options.Seed, n, longest, time.Duration(until))
			if longest > unwritable {
				t.Errorf("seed %d: partition %d took nothing for %s, until %s", w.Options.Seed, n, longest, time.Duration(until))
			}
		})
	}
}

// TestMovesAreShort: five nodes, between which partitions are moved all the time, while topics are
// made and deleted and the balancer hands leaderships back. Each partition goes on taking records.
func TestMovesAreShort(t *testing.T) {
	longtest.Require(t)
	for seed := range seeds(2) {
		moves := 0
		r := run(world.Options{Seed: seed, Scenario: "plain", Nodes: 5}, func(w *scene) []Fault {
			w.TimeScale = 1
			w.begun()
			w.Run(world.Instant(15 * time.Second))
			over := false
			w.pulses(t, &over)
			w.Spawn("mover", func(c *clients.Client) {
				o := &operator{Client: c, world: w, patience: briefly}
				for ; !over; c.Wait(400 * time.Millisecond) {
					op := opsplan.Operation{Partition: int32(w.RandIntN(clients.MainPartitions)), Replicas: w.randomAssignment()}
					if o.reassignTo(clients.MainTopic, op) == nil {
						moves++
					}
				}
			})
			w.Run(world.Instant(60 * time.Second))
			over = true
			w.Run(w.Now.Plus(5 * time.Second))
			return nil
		})
		if moves < 50 {
			t.Errorf("seed %d: %d moves were taken, too few to prove anything", seed, moves)
		}
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}
