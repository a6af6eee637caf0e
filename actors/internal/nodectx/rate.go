package nodectx

import "time"

// RateLimiter is a token bucket that limits bytes per second. The balance may go negative by one
// chunk, and the burst size is 100 ms of traffic.
type RateLimiter struct {
	BytesPerSecond int64 // refill rate
	tokens         int64
	lastRefill     time.Time // time of the last call to Delay
}

// Delay refills the bucket and returns the time to wait before the next send.
func (r *RateLimiter) Delay(now time.Time) time.Duration {
	elapsed := min(max(now.Sub(r.lastRefill), 0), time.Hour) // handles a backward clock jump and the zero lastRefill
	r.tokens = min(r.tokens+int64(elapsed.Seconds()*float64(r.BytesPerSecond)), r.BytesPerSecond/10)
	r.lastRefill = now
	if r.tokens > 0 {
		return 0
	}
	return time.Duration(float64(1-r.tokens)/float64(r.BytesPerSecond)*float64(time.Second)).Round(time.Millisecond) +
		time.Millisecond
}

// Consume deducts sent bytes from the bucket.
func (r *RateLimiter) Consume(bytes int) { r.tokens -= int64(bytes) }
