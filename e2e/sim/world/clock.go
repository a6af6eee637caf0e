package world

import (
	"time"

	"github.com/troupe-mq/troupe/actors"
)

// Instant is a virtual time in nanoseconds since the simulation started.
type Instant int64

// startTime is the wall clock time at Instant 0.
var startTime = time.Unix(1_700_000_000, 0).UTC()

func (t Instant) Time() time.Time { return startTime.Add(time.Duration(t)) }

// FromUnixMilli converts a Unix time in milliseconds to an Instant.
func FromUnixMilli(ms int64) Instant { return Instant(time.UnixMilli(ms).Sub(startTime)) }

func (t Instant) Plus(d time.Duration) Instant { return t + Instant(max(d, 0)) }

// Event is a callback scheduled in a process. It is discarded if the process has exited.
type Event struct {
	At      Instant
	seq     uint64 // orders simultaneous events by insertion
	Process *Process
	Do      func()
	stop    *timer // nil if it cannot be stopped
}

// timer is the cancellation handle of an event.
type timer struct{ stopped, done bool }

// Stop implements actors.Timer.
func (t *timer) Stop() bool {
	active := !t.stopped && !t.done
	t.stopped = true
	return active
}

var _ actors.Timer = (*timer)(nil)

// eventQueue is a 4-ary min-heap of scheduled events.
type eventQueue struct {
	events []Event
	seq    uint64
}

func (a *eventQueue) Add(e Event) {
	a.seq++
	e.seq = a.seq
	a.events = append(a.events, e)
	i := len(a.events) - 1
	for i > 0 && e.before(&a.events[(i-1)/4]) {
		a.events[i] = a.events[(i-1)/4]
		i = (i - 1) / 4
	}
	a.events[i] = e
}

func (e *Event) before(o *Event) bool { return e.At < o.At || e.At == o.At && e.seq < o.seq }

// pop removes and returns the earliest event.
func (a *eventQueue) pop() Event {
	first, n := a.events[0], len(a.events)-1
	last := a.events[n]
	a.events[n] = Event{}
	if a.events = a.events[:n]; n > 0 {
		a.siftDown(last)
	}
	return first
}

// siftDown replaces the root with e and restores the heap order.
func (a *eventQueue) siftDown(e Event) {
	i := 0
	for child := a.minChild(i); child > 0 && a.events[child].before(&e); child = a.minChild(i) {
		a.events[i] = a.events[child]
		i = child
	}
	a.events[i] = e
}

// minChild returns the index of the earliest child of i, or 0 for a leaf.
func (a *eventQueue) minChild(i int) int {
	first, end := 4*i+1, min(4*i+5, len(a.events))
	if first >= end {
		return 0
	}
	for c := first + 1; c < end; c++ {
		if a.events[c].before(&a.events[first]) {
			first = c
		}
	}
	return first
}
