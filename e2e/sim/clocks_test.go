package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// A leader whose clock is ten years ahead of its two peers must not delete records by age.
func TestRetentionIgnoresSingleFastClock(t *testing.T) {
	r := run(world.Options{Seed: 1, Scenario: "basic"}, func(w *simulation) []Fault {
		w.Settings = map[string]string{"log.retention.check.interval.ms": "500"}
		w.startCluster()
		w.TimeScale = 1
		w.Run(world.Instant(5 * time.Second))
		w.Machines[0].Skew = 10 * 365 * 24 * time.Hour
		led := 0
		for at := world.Instant(6 * time.Second); at <= world.Instant(30*time.Second); at = at.Plus(time.Second) {
			w.Run(at)
			for _, m := range w.Machines {
				led += w.checkLogStarts(t, m)
			}
		}
		if led == 0 {
			t.Error("the node with the skewed clock never led a non-empty partition")
		}
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}

// Delayed share-group records are delivered when they become due according to the node clocks.
func TestDelayedDeliveryWithLaggingClocks(t *testing.T) {
	longtest.Require(t)
	r := run(world.Options{Seed: 1, Scenario: "basic+shares"}, func(w *simulation) []Fault {
		w.startCluster()
		w.Run(world.Instant(15 * time.Second))
		for _, m := range w.Machines {
			m.Skew = -10 * time.Minute
		}
		w.OnClockSkew(-10 * time.Minute)
		w.heal()
		w.converge()
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}

// checkLogStarts verifies that m's logs were trimmed only on request. For node 0, it returns the
// number of non-empty partitions led.
func (sim *simulation) checkLogStarts(t *testing.T, m *world.Machine) (led int) {
	t.Helper()
	for name, topic := range m.Process.Node.Image().Topics {
		for i, part := range topic.Partitions {
			p := clients.Partition{Topic: name, Number: int32(i)}
			ref := m.Process.Node.Replica(part.RaftGroup)
			if ref == nil {
				continue
			}
			v := ref.View()
			if v.LogStart > sim.Trimmed[p] {
				t.Fatalf("%s-%d: got log start %d on %s, want at most %d",
					p.Topic, p.Number, v.LogStart, m.Name(), sim.Trimmed[p])
			}
			if m == sim.Machines[0] && v.HighWatermark > 0 && v.InSync != nil {
				led++
			}
		}
	}
	return led
}
