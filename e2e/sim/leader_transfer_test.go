package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// measureWriteGap produces continuously until *done is set. It returns the longest interval between
// acknowledgements and its end time.
func measureWriteGap(c *clients.Client, at clients.Partition, done *bool) (maxGap time.Duration, gapEnd world.Instant) {
	w := c.World
	last := world.Instant(0)
	for !*done && !w.Stopping {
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
				if d := time.Duration(w.Now - last); last > 0 && d > maxGap {
					maxGap, gapEnd = d, w.Now
				}
				last = w.Now
			}
		}
		c.Wait(2 * time.Millisecond)
	}
	return maxGap, gapEnd
}

// maxWriteGap is the maximum write unavailability during a planned leadership transfer.
const maxWriteGap = 100 * time.Millisecond

// Joins, decommissions, graceful restarts, maintenance and reassignments interrupt writes only for
// a leadership transfer.
func TestWriteGapDuringPlannedOperations(t *testing.T) {
	longtest.Require(t)
	planned := []string{"join", "decommission", "maintenance", "reassign", "readers", "restart"}
	for seed := range seedCount(4) {
		r := run(world.Options{Seed: seed, Scenario: "basic", Operations: 12}, func(w *simulation) []Fault {
			w.TimeScale = 1
			plan := w.operationsToFaults(opsplan.Plan(w.Random, opsplan.Cluster{
				Partitions: clients.MainPartitions, Replicas: w.Replicas, Members: []int{0, 1, 2},
			}, 12, planned))
			for i := range plan {
				plan[i].Number = i + 1
			}
			w.startCluster()
			w.Run(world.Instant(15 * time.Second))
			done := false
			w.monitorWriteGaps(t, &done)
			w.runOperations(plan)
			done = true
			w.Run(w.Now.Plus(5 * time.Second))
			return plan
		})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}

// monitorWriteGaps writes to each main topic partition until *done is set, and fails the test if a
// gap exceeds maxWriteGap.
func (sim *simulation) monitorWriteGaps(t *testing.T, done *bool) {
	for n := range int32(clients.MainPartitions) {
		sim.Spawn("pulse", func(c *clients.Client) {
			maxGap, gapEnd := measureWriteGap(c, clients.Partition{Topic: clients.MainTopic, Number: n}, done)
			t.Logf("seed %d: partition %d: longest write gap was %s, ending at %s",
				sim.Options.Seed, n, maxGap, time.Duration(gapEnd))
			if maxGap > maxWriteGap {
				t.Errorf("seed %d: partition %d: write gap of %s ending at %s exceeds the limit",
					sim.Options.Seed, n, maxGap, time.Duration(gapEnd))
			}
		})
	}
}

// Partitions stay writable during continuous reassignment on five nodes, with concurrent topic
// changes and leader balancing.
func TestWriteGapDuringReassignment(t *testing.T) {
	longtest.Require(t)
	for seed := range seedCount(2) {
		moves := 0
		r := run(world.Options{Seed: seed, Scenario: "basic", Nodes: 5}, func(w *simulation) []Fault {
			w.TimeScale = 1
			w.startCluster()
			w.Run(world.Instant(15 * time.Second))
			done := false
			w.monitorWriteGaps(t, &done)
			w.Spawn("mover", func(c *clients.Client) {
				o := &operator{Client: c, world: w, retryTimeout: shortRetryTimeout}
				for ; !done; c.Wait(400 * time.Millisecond) {
					op := opsplan.Operation{
						Partition: int32(w.RandIntN(clients.MainPartitions)), Replicas: w.randomAssignment(),
					}
					if o.reassignTo(clients.MainTopic, op) == nil {
						moves++
					}
				}
			})
			w.Run(world.Instant(60 * time.Second))
			done = true
			w.Run(w.Now.Plus(5 * time.Second))
			return nil
		})
		if moves < 50 {
			t.Errorf("seed %d: got %d accepted reassignments, want at least 50", seed, moves)
		}
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}
