package troupetest

import (
	"sync"
	"time"
	"unsafe"

	"github.com/troupe-mq/troupe/actors"
)

// AdvanceTime moves the clocks of all brokers forward by d, which must not be negative. Timers that
// become due fire asynchronously. Use it to test retention and the expiry of sessions,
// transactions, share-group locks and tokens.
//
// Clients still use real time. To keep a group member alive, advance in steps shorter than its
// session timeout and let it send heartbeats in between.
func (c *Cluster) AdvanceTime(d time.Duration) {
	c.t.Helper()
	if d < 0 {
		c.t.Fatalf("troupetest: AdvanceTime cannot move time back by %s; use SkewClock to change a broker's wall clock",
			-d)
	}

	c.recordEvent("AdvanceTime", d)
	c.advanceClocks(d)
}

func (c *Cluster) advanceClocks(d time.Duration) {
	for _, n := range c.nodes { // update all clocks before firing timers: brokers compare clocks
		n.clock.advanceBy(d)
	}
	for _, n := range c.nodes {
		n.clock.rescheduleTimers()
	}
}

// Broker clocks start startupClockLag in the past and gain startupClockStep every
// startupStepInterval until the brokers are ready. This skips the 100 ms polling delays of cluster
// bootstrap. The lag is small, so brokers on a busy machine still get their normal timeouts after
// it is used up.
const (
	startupClockLag     = 2 * time.Second
	startupClockStep    = 100 * time.Millisecond
	startupStepInterval = 4 * time.Millisecond
)

// fastForwardStartup advances the clocks during startup until they match real time.
func (c *Cluster) fastForwardStartup() {
	remaining := startupClockLag
	for _, n := range c.nodes {
		for ready := false; !ready && remaining > startupClockStep; {
			select {
			case <-n.broker.Ready():
				ready = true
			case <-time.After(startupStepInterval):
				c.advanceClocks(startupClockStep)
				remaining -= startupClockStep
			}
		}
	}
	c.advanceClocks(remaining)
}

// Now returns the current time on broker 1. After [Cluster.AdvanceTime], use it as the timestamp of
// records whose age matters.
func (c *Cluster) Now() time.Time { return c.nodes[0].clock.Now() }

// SkewClock shifts one broker's wall clock by d, truncated to whole seconds. A negative d moves it
// backward, and repeated calls accumulate. The monotonic clock is unaffected.
func (c *Cluster) SkewClock(id int, d time.Duration) {
	c.t.Helper()
	c.recordEvent("SkewClock", id, d)
	c.nodeByID(id).clock.addSkew(d)
}

// adjustableClock is an actors.Runtime whose time can be advanced and skewed.
type adjustableClock struct {
	actors.Goroutines
	runCallback func(func()) // runs a timer callback with the cluster's pprof label

	mu       sync.Mutex
	advanced time.Duration // offset from real time, both monotonic and wall
	skew     time.Duration // additional offset of the wall clock
	timers   map[*clockTimer]struct{}
}

var _ actors.Runtime = (*adjustableClock)(nil)

// clockTimer is a pending timer of an adjustableClock.
type clockTimer struct {
	clock    *adjustableClock
	deadline time.Time // in real time
	timer    *time.Timer
}

// Now implements actors.Runtime.
func (c *adjustableClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return shiftWallClock(time.Now().Add(c.advanced), c.skew)
}

// After implements actors.Runtime.
func (c *adjustableClock) After(d time.Duration, f func()) actors.Timer {
	c.mu.Lock()

	defer c.mu.Unlock()
	t := &clockTimer{clock: c, deadline: time.Now().Add(d)}
	c.timers[t] = struct{}{}
	t.timer = time.AfterFunc(d, func() {
		if t.Stop() { // false if already stopped or fired
			c.runCallback(f)
		}
	})
	return t
}

// Stop implements actors.Timer.
func (t *clockTimer) Stop() bool {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	_, pending := t.clock.timers[t]
	delete(t.clock.timers, t)
	t.timer.Stop()
	return pending
}

// Wait implements actors.Runtime.
func (c *adjustableClock) Wait(d time.Duration, signals ...<-chan struct{}) int {
	if d < 0 {
		return actors.WaitUntil(nil, signals...)
	}

	expired := make(chan time.Time, 1)
	defer c.After(d, func() { expired <- time.Time{} }).Stop()
	return actors.WaitUntil(expired, signals...)
}

// advanceBy moves the clock forward. Call rescheduleTimers afterwards to fire due timers.
func (c *adjustableClock) advanceBy(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advanced += d
	for t := range c.timers {
		t.deadline = t.deadline.Add(-d)
	}
}

func (c *adjustableClock) rescheduleTimers() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.timers {
		t.timer.Reset(time.Until(t.deadline))
	}
}

// addSkew adds d to the wall clock skew.
func (c *adjustableClock) addSkew(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skew += d
}

// shiftWallClock shifts t's wall clock reading by d and preserves its monotonic reading. Package
// time has no API for this, so it modifies the seconds field, which starts at bit 30 of the first
// word. TestShiftWallClock verifies this layout.
func shiftWallClock(t time.Time, d time.Duration) time.Time {
	*(*uint64)(unsafe.Pointer(&t)) += uint64(d/time.Second) << 30
	return t
}
