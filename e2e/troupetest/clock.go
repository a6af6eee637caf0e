package troupetest

import (
	"sync"
	"time"
	"unsafe"

	"github.com/troupe-mq/troupe/actors"
)

// Advance moves the clocks of all brokers on. What they have put off until a time that has come by
// then happens now: records become too old to be kept, members are missed, transactions, locks of
// shared records and tokens run out. Clients keep the time of the process: a member that is to
// outlive its session's timeout needs steps in which it can be heard of.
func (c *Cluster) Advance(d time.Duration) {
	c.t.Helper()
	if d < 0 {
		c.t.Fatalf("troupetest: time does not go back by %s: ClockJump sets one clock wrong", -d)
	}
	c.note("Advance", d)
	c.advance(d)
}

func (c *Cluster) advance(d time.Duration) {
	for _, m := range c.nodes { // all of them first: brokers ask each other what time it is
		m.clock.pass(d)
	}
	for _, m := range c.nodes {
		m.clock.ring()
	}
}

// The clocks of brokers begin headStart behind, which passes by quickStep every quickly until they
// are ready: brokers that meet for the first time wait for each other, by steps of 100 ms, and a
// test would wait with them. What passes too fast for a machine that is busy is short, and then
// they have the time that they always have.
const (
	headStart = 2 * time.Second
	quickStep = 100 * time.Millisecond
	quickly   = 4 * time.Millisecond
)

// hurry has the time pass that the clocks are behind.
func (c *Cluster) hurry() {
	left := headStart
	for _, m := range c.nodes {
		for ready := false; !ready && left > quickStep; {
			select {
			case <-m.broker.Ready():
				ready = true
			case <-time.After(quickly):
				c.advance(quickStep)
				left -= quickStep
			}
		}
	}
	c.advance(left)
}

// Now is the time by the clock of the first broker. Records whose age matters after Advance are
// written with a Timestamp of it.
func (c *Cluster) Now() time.Time { return c.nodes[0].clock.Now() }

// ClockJump sets the date and time of one broker wrong, by whole seconds, forwards or, if they are
// negative, backwards. How long something lasts is measured as before.
func (c *Cluster) ClockJump(id int, d time.Duration) {
	c.t.Helper()
	c.note("ClockJump", id, d)
	c.node(id).clock.set(d)
}

// clock is the Runtime of a broker, whose time can be moved.
type clock struct {
	actors.Goroutines
	call func(func()) // calls what is due: the goroutine of a timer is nobody's by itself

	mu     sync.Mutex
	passed time.Duration // beside what has by the process's clock
	wrong  time.Duration // by how much its date and time are
	alarms map[*alarm]struct{}
}

var _ actors.Runtime = (*clock)(nil)

// alarm is something that the clock still has to call.
type alarm struct {
	clock *clock
	at    time.Time // by the process's clock
	timer *time.Timer
}

// Now implements actors.Runtime.
func (c *clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return misread(time.Now().Add(c.passed), c.wrong)
}

// After implements actors.Runtime.
func (c *clock) After(d time.Duration, f func()) actors.Timer {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := &alarm{clock: c, at: time.Now().Add(d)}
	c.alarms[a] = struct{}{}
	a.timer = time.AfterFunc(d, func() {
		if a.Stop() { // else it was stopped, or has been called
			c.call(f)
		}
	})
	return a
}

// Stop implements actors.Timer.
func (a *alarm) Stop() bool {
	a.clock.mu.Lock()
	defer a.clock.mu.Unlock()
	_, waits := a.clock.alarms[a]
	delete(a.clock.alarms, a)
	a.timer.Stop()
	return waits
}

// Wait implements actors.Runtime.
func (c *clock) Wait(d time.Duration, news ...<-chan struct{}) int {
	if d < 0 {
		return actors.WaitUntil(nil, news...)
	}
	end := make(chan time.Time, 1)
	defer c.After(d, func() { end <- time.Time{} }).Stop()
	return actors.WaitUntil(end, news...)
}

// pass has time pass; ring then calls what is due.
func (c *clock) pass(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.passed += d
	for a := range c.alarms {
		a.at = a.at.Add(-d)
	}
}

func (c *clock) ring() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for a := range c.alarms {
		a.timer.Reset(time.Until(a.at))
	}
}

// set sets the clock wrong, by so much more.
func (c *clock) set(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wrong += d
}

// misread is a time as a clock shows it that was set: the reading of the wall is another, and what
// durations are measured by is not. Package time has no way to say so, so it is written to where a
// time.Time keeps whole seconds, from its bit 30 on; TestMisread holds it to that.
func misread(t time.Time, d time.Duration) time.Time {
	*(*uint64)(unsafe.Pointer(&t)) += uint64(d/time.Second) << 30
	return t
}
