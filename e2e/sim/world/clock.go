package world

import (
	"time"

	"github.com/troupe-mq/troupe/actors"
)

// Instant is a virtual time in nanoseconds since the simulation started.
type Instant int64

// startTime is the wall clock time at Instant 0.
var startTime = time.Unix(1_700_000_000, 0).UTC()

func (i Instant) Time() time.Time { return startTime.Add(time.Duration(i)) }

// FromUnixMilli converts a Unix time in milliseconds to an Instant.
func FromUnixMilli(ms int64) Instant { return Instant(time.UnixMilli(ms).Sub(startTime)) }

func (i Instant) Plus(d time.Duration) Instant { return i + Instant(max(d, 0)) }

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

func (q *eventQueue) Add(e Event) {
	q.seq++
	e.seq = q.seq
	q.events = append(q.events, e)

	i := len(q.events) - 1
	for i > 0 {
		parent := (i - 1) / 4
		if !e.before(&q.events[parent]) {
			break
		}
		q.events[i] = q.events[parent]
		i = parent
	}
	q.events[i] = e
}

func (e *Event) before(o *Event) bool { return e.At < o.At || (e.At == o.At && e.seq < o.seq) }

// pop removes and returns the earliest event.
func (q *eventQueue) pop() Event {
	first := q.events[0]
	n := len(q.events) - 1
	last := q.events[n]
	q.events[n] = Event{}
	q.events = q.events[:n]

	if n > 0 {
		q.siftDown(last)
	}
	return first
}

// siftDown replaces the root with e and restores the heap order.
func (q *eventQueue) siftDown(e Event) {
	i := 0
	for child := q.minChild(i); child > 0 && q.events[child].before(&e); child = q.minChild(i) {
		q.events[i] = q.events[child]
		i = child
	}
	q.events[i] = e
}

// minChild returns the index of the earliest child of i, or 0 for a leaf.
func (q *eventQueue) minChild(i int) int {
	first, end := 4*i+1, min(4*i+5, len(q.events))
	if first >= end {
		return 0
	}

	for c := first + 1; c < end; c++ {
		if q.events[c].before(&q.events[first]) {
			first = c
		}
	}
	return first
}
