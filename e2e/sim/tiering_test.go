package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestTieredStorage(t *testing.T) {
	longtest.Require(t)
	reads := 0
	for seed := range seedCount(2) {
		scenario := []string{"tiered", "tiered-changes+shares"}[seed%2]
		o := world.Options{Seed: seed, Scenario: scenario, Duration: time.Minute}
		r := run(o, func(w *simulation) []Fault {
			defer func() { reads += w.Bucket.RemoteReads }()
			return w.runPlan()
		})
		for _, v := range r.Violations {
			t.Errorf("seed %d (%s): %v", seed, r.Scenario, v)
		}
		if seed == 0 && Run(o).Hash != r.Hash {
			t.Error("the scenario is not deterministic")
		}
	}
	if reads < 10 {
		t.Errorf("consumers caused %d remote reads, want at least 10", reads)
	}
}

// One partition has a backlog of many remote segments, each of which needs its own ShareFetch. The
// other partition runs empty, which must not slow down the final check and make it report a stall.
func TestCheckShareGroupDrainsUnevenRemoteBacklog(t *testing.T) {
	longtest.Require(t)
	const maxCheckTime = 20 * time.Second // virtual time
	r := run(world.Options{Seed: 1, Scenario: "tiered+shares"}, func(w *simulation) []Fault {
		w.startMachines()
		w.Spawn("backlog", func(c *clients.Client) {
			w.CreateTopics(c)
			produceJobBacklog(t, w, c)
		})
		w.Run(world.Instant(30 * time.Second))
		start := w.Now
		w.CheckShareGroup()
		if elapsed := time.Duration(w.Now - start); elapsed > maxCheckTime {
			t.Errorf("the check took %s, want at most %s", elapsed, maxCheckTime)
		}
		if reads := w.Bucket.RemoteReads; reads < 50 {
			t.Errorf("setup: the check caused %d remote reads, want at least 50", reads)
		}
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}

// produceJobBacklog configures the share group and fills the first partition of its topic.
func produceJobBacklog(t *testing.T, w *simulation, c *clients.Client) {
	t.Helper()
	w.Spawn("jobs", clients.RunJobProducer) // configures the group
	c.Wait(3 * time.Second)
	w.Stopping = true
	full := clients.Partition{Topic: clients.JobsPlans[0].Name}
	for range 300 {
		if b := c.NewBatch(full, false); c.SendBatch(b) {
			c.AwaitProduce(b)
		}
	}
	if c.Leaders[full] == c.Leaders[clients.Partition{Topic: full.Topic, Number: 1}] {
		t.Error("setup: the partitions have the same leader, so one share session fetches from both")
	}
}
