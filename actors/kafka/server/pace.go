package server

import (
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
)

// pace is how much a client takes of large answers in about a second, as far as it has shown. That
// a write went through at once shows nothing: the sockets hold some MiB. That the client has asked
// again does.
type pace struct {
	bytes atomic.Int64 // 0: it has shown nothing yet
	// an answer took it long; before that it gets no less than who has shown nothing
	stalled atomic.Bool
	// what was written last, and since when, until the client asks again; 0 if it was little
	sent  atomic.Int64
	since atomic.Int64 // a latency.Moment
}

// firstAnswer is how much a client gets that has shown nothing, if there is memory for many.
const (
	firstAnswer  = 1 << 20
	firstAnswers = 64
	// tellingAnswer is the smallest answer that shows something. Only whole batches are returned: an
	// answer that is full is larger than half of what it might be, and the least has to count.
	tellingAnswer = leastAnswer / 2
)

// begin tells that so many bytes are about to be written.
func (p *pace) begin(bytes int) {
	if bytes >= tellingAnswer {
		p.since.Store(int64(latency.Now()))
		p.sent.Store(int64(bytes))
	}
}

// end tells that they are written.
func (p *pace) end(bytes int) {
	if bytes < tellingAnswer {
		return
	}
	if took := p.took(); took > time.Second {
		p.bytes.Store(int64(float64(bytes) / took.Seconds()))
		p.stalled.Store(true)
	}
}

// again tells that the client has asked again, after the last answer and not ahead.
func (p *pace) again() {
	if p.sent.Load() == 0 {
		return
	}
	if n := 2 * p.sent.Swap(0); n > p.bytes.Load() && p.took() < time.Second {
		p.bytes.Store(n)
	}
}

func (p *pace) took() time.Duration {
	return time.Duration(latency.Timestamp(p.since.Load()).NanosUntil(latency.Now()))
}

// most is how large its next answer is to be, where there are so many bytes for those of all.
func (p *pace) most(limit int64) int64 {
	n := p.bytes.Load()
	if !p.stalled.Load() {
		n = max(n, min(firstAnswer, limit/firstAnswers))
	}
	return max(n, leastAnswer)
}
