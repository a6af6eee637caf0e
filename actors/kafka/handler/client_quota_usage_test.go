package handler

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
)

// manualClockCluster queues timers for the test to run. Each advances the clock by its duration
// plus lateness.
type manualClockCluster struct {
	*fakeCluster
	actors.Goroutines
	now time.Time
	due []func()
}

const lateness = 10 * time.Millisecond

func (c *manualClockCluster) Runtime() actors.Runtime { return c }
func (c *manualClockCluster) Now() time.Time          { return c.now }
func (c *manualClockCluster) After(d time.Duration, f func()) actors.Timer {
	c.due = append(c.due, func() {
		c.now = c.now.Add(d + lateness)
		f()
	})
	return nil
}

// Calls run in order and never early, and timer lateness does not accumulate.
func TestRunAtDelaysOrderAndTiming(t *testing.T) {
	c := &manualClockCluster{fakeCluster: &fakeCluster{}, now: time.Unix(1000, 0)}
	start, got := c.now, []time.Duration(nil)
	runAtDelays(c, []time.Duration{0, time.Second, time.Second + lateness/2, 2 * time.Second}, func(i int) {
		if i != len(got) {
			t.Errorf("got call %d, want call %d", i, len(got))
		}
		got = append(got, c.now.Sub(start))
	})
	for ; len(c.due) > 0; c.due = c.due[1:] {
		if waits := c.counters.Read()[inflight.Waits.String()]; waits != 1 {
			t.Errorf("got %d in-flight waits, want 1", waits)
		}
		c.due[0]()
	}
	if want := []time.Duration{
		0, time.Second + lateness, time.Second + lateness, 2*time.Second + lateness,
	}; !slices.Equal(got, want) {
		t.Errorf("got delays %v, want %v", got, want)
	}
	if open := c.counters.Read().Outstanding(); open != "" {
		t.Errorf("leaked in-flight counters: %s", open)
	}
}
