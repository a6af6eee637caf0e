package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// TestAClockAheadDeletesNothing: the clock of one node of three is ten years ahead, longer than
// retention.ms, while it leads its share of the partitions. Nothing is deleted that clients have
// not asked to be deleted.
func TestAClockAheadDeletesNothing(t *testing.T) {
	r := run(world.Options{Seed: 1, World: "plain"}, func(w *scene) []Fault {
		w.Settings = map[string]string{"log.retention.check.interval.ms": "500"}
		w.begun()
		w.Pace = 1
		w.Run(world.Instant(5 * time.Second))
		w.Machines[0].Skew = 10 * 365 * 24 * time.Hour
		led := 0
		for at := world.Instant(6 * time.Second); at <= world.Instant(30*time.Second); at = at.Plus(time.Second) {
			w.Run(at)
			for _, m := range w.Machines {
				led += w.startsOf(t, m)
			}
		}
		if led == 0 {
			t.Error("no log was looked at that the node with the wrong clock leads")
		}
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}

// TestJobsWaitForAClockThatIsBehind: whatever the clocks of nodes show when everything is healed,
// jobs that are for later are done once they are due by them.
func TestJobsWaitForAClockThatIsBehind(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs a long simulation")
	}
	r := run(world.Options{Seed: 1, World: "plain+shares"}, func(w *scene) []Fault {
		w.begun()
		w.Run(world.Instant(15 * time.Second))
		for _, m := range w.Machines {
			m.Skew = -10 * time.Minute
		}
		w.Wandered(-10 * time.Minute)
		w.heal()
		w.converge()
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}

// startsOf looks where the logs on a machine begin, and returns how many of those with records the
// first machine leads.
func (w *scene) startsOf(t *testing.T, m *world.Machine) (led int) {
	t.Helper()
	for name, topic := range m.Process.Node.Image().Topics {
		for i, part := range topic.Partitions {
			p := clients.Partition{Topic: name, Number: int32(i)}
			ref := m.Process.Node.Replica(part.Shard)
			if ref == nil {
				continue
			}
			v := ref.View()
			if v.LogStart > w.Trimmed[p] {
				t.Fatalf("%s-%d begins at %d on %s, clients had it trimmed to %d at most", p.Topic, p.Number, v.LogStart, m.Name(), w.Trimmed[p])
			}
			if m == w.Machines[0] && v.HighWatermark > 0 && v.InSync != nil {
				led++
			}
		}
	}
	return led
}
