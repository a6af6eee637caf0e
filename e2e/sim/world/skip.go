package world

import (
	"math/bits"
	"time"
)

const (
	// skipGrace is the longest delay that Skip preserves. It covers disk writes, bucket requests and health rounds.
	skipGrace = 250 * time.Millisecond
	// skipSpacing separates the longer timers after a skip, so that a long poll returns before its caller times out.
	skipSpacing = 20 * time.Millisecond
	// maxSkippedTraceLines limits the trace that precedes a skip.
	maxSkippedTraceLines = 200_000
)

// Skip advances the wall and monotonic clocks of all clusters by at least d without running any process. The timers
// that were due in that time fire within the next second, so each periodic task runs once. The caller must be a task of
// the client process.
func (w *World) Skip(d time.Duration) {
	// A message that is in flight during the skip could be overtaken on its connection.
	for len(w.Events.events) > 0 && w.Events.events[0].At <= w.Now.Plus(MinLatency+MaxJitter) {
		Runtime{w.Clients}.Wait(MinLatency + MaxJitter)
	}

	var postponed []Event
	for len(w.Events.events) > 0 {
		e := w.Events.pop()
		delay := time.Duration(e.At - w.Now)
		// Compress long delays logarithmically, so that the timers that were due during the skip
		// fire soon after it and keep their order.
		doublings := bits.Len64(uint64(delay / skipGrace))
		delay = min(delay, skipGrace+skipSpacing*time.Duration(doublings))
		e.At = max(e.At, w.Now.Plus(d+delay))
		postponed = append(postponed, e)
	}
	for _, e := range postponed {
		w.Events.Add(e)
	}

	w.Now = w.Now.Plus(d)
	w.Trace = w.Trace[max(0, len(w.Trace)-maxSkippedTraceLines):]
	w.RecordEvent(w.Clients, "skipped %s", d)
}
