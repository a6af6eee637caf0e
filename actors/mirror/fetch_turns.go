package mirror

import (
	"cmp"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// A connection is congested if its response is within all of these limits.
const (
	// minMeasuredTransfer excludes responses that are too short to show the rate of the link.
	minMeasuredTransfer = 100 * time.Millisecond
	// maxCongestedBytesPerSecond excludes fast links, whose round trips can be very short.
	maxCongestedBytesPerSecond = 1 << 20
	// maxCongestedWindowBytes is about six packets per round trip. With fewer, TCP recovers from a
	// loss by a timeout, which doubles each time. A connection that is slow only because of its
	// distance has a larger window, and gains from concurrent fetches.
	maxCongestedWindowBytes = 8 << 10
)

// congestionDetector rates a fetcher's connection by its latest response. The zero value is not
// congested.
type congestionDetector struct {
	congested bool
	roundTrip time.Duration // shortest wait for the first byte of a response
}

// observe records a response, which may be incomplete. wait is the time until its first byte, and
// transfer is the time after it.
func (d *congestionDetector) observe(received int, wait, transfer time.Duration) {
	d.roundTrip = min(cmp.Or(d.roundTrip, wait), wait)
	if transfer < minMeasuredTransfer {
		d.congested = false
		return
	}

	bytesPerSecond := float64(received) / transfer.Seconds()
	windowBytes := bytesPerSecond * d.roundTrip.Seconds()
	d.congested = bytesPerSecond < maxCongestedBytesPerSecond && windowBytes < maxCongestedWindowBytes
}

// observeNoResponse records a fetch that failed before its response began. An unreachable broker
// must not occupy the turn of the other fetchers with each retry.
func (d *congestionDetector) observeNoResponse() { d.congested = false }

// readyRound is an idle fetcher with the tasks of its next round.
type readyRound struct {
	fetcher *fetcher
	tasks   []*task
}

// needsTurn reports whether the round would copy a backlog through a congested connection.
func (r readyRound) needsTurn() bool {
	// A round without a backlog is a long poll, which leaves the link idle. The schemas cannot
	// wait, because the round that has the turn may be waiting for them.
	hasBacklog := func(t *task) bool { return !t.caughtUp && t.name != metadata.Schemas }
	return r.fetcher.congestion.congested && slices.ContainsFunc(r.tasks, hasBacklog)
}

// fetchTurns lets a worker's congested fetchers copy their backlogs one at a time. If they all kept
// a slow link's queue full, some would lose every retransmission and time out.
type fetchTurns struct {
	holder *fetcher // nil if the turn is free
}

// admit returns the rounds that may start now. A free turn goes to the fetcher whose latest round
// is the oldest.
func (q *fetchTurns) admit(ready []readyRound) (admitted []readyRound) {
	var waiting []readyRound
	for _, r := range ready {
		if r.needsTurn() {
			waiting = append(waiting, r)
		} else {
			admitted = append(admitted, r)
		}
	}
	if q.holder != nil || len(waiting) == 0 {
		return admitted
	}

	next := slices.MinFunc(waiting, func(a, b readyRound) int { return a.fetcher.usedAt.Compare(b.fetcher.usedAt) })
	q.holder = next.fetcher
	return append(admitted, next)
}

// finish records the end of any round of f.
func (q *fetchTurns) finish(f *fetcher) {
	if q.holder == f {
		q.holder = nil
	}
}
