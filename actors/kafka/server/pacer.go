package server

import (
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

// responsePacer estimates the response bytes that a client reads per second. A fast write is no
// evidence, because socket buffers hold several MiB, so the estimate grows only when the client
// sends its next request.
type responsePacer struct {
	bytes atomic.Int64 // estimated bytes per second; 0 if unknown
	// stalled is set once a write took over a second. Until then, the initial size is a lower
	// bound.
	stalled atomic.Bool
	// sent is the size of the last sampled write. The next request resets it to 0.
	sent  atomic.Int64
	since atomic.Int64 // latency.Timestamp at which that write began
}

// Without an estimate, a response is limited to initialResponseBytes and to
// 1/initialResponseDivisor of the budget.
const (
	initialResponseBytes   = 1 << 20
	initialResponseDivisor = 64
	// minSampleBytes is the smallest write that updates the estimate. Responses contain whole
	// batches, so a full response may use just over half of its grant, and the minimum grant must
	// qualify.
	minSampleBytes = minResponseBytes / 2
)

// beginWrite records the start of a write of the given size.
func (p *responsePacer) beginWrite(bytes int) {
	if bytes >= minSampleBytes {
		p.since.Store(int64(latency.Now()))
		p.sent.Store(int64(bytes))
	}
}

// endWrite sets the estimate to the measured rate if the write took more than a second.
func (p *responsePacer) endWrite(bytes int) {
	if bytes < minSampleBytes {
		return
	}
	if elapsed := p.elapsed(); elapsed > time.Second {
		p.bytes.Store(int64(float64(bytes) / elapsed.Seconds()))
		p.stalled.Store(true)
	}
}

// onNextRequest is called for a request that the client sent after the previous response. It raises
// the estimate to twice the last write if that write began less than a second ago.
func (p *responsePacer) onNextRequest() {
	if p.sent.Load() == 0 {
		return
	}

	estimate := 2 * p.sent.Swap(0)
	if estimate > p.bytes.Load() && p.elapsed() < time.Second {
		p.bytes.Store(estimate)
	}
}

func (p *responsePacer) elapsed() time.Duration {
	return time.Duration(latency.Timestamp(p.since.Load()).NanosUntil(latency.Now()))
}

// maxResponseBytes returns the size limit of the next response, given the total budget in bytes.
func (p *responsePacer) maxResponseBytes(limit int64) int64 {
	n := p.bytes.Load()
	if !p.stalled.Load() {
		n = max(n, min(initialResponseBytes, limit/initialResponseDivisor))
	}
	return max(n, minResponseBytes)
}
