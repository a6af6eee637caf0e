package nodectx

import (
	"testing"
	"time"
)

// A sender that sends as soon as the limiter allows must achieve the configured rate.
func TestRateLimiterSustainsConfiguredRate(t *testing.T) {
	begin := time.Unix(1000, 0)
	r, now := RateLimiter{BytesPerSecond: 1 << 20}, begin
	sent := 0
	for now.Sub(begin) < 10*time.Second {
		if wait := r.Delay(now); wait > 0 {
			now = now.Add(wait)
			continue
		}
		r.Consume(256 << 10)
		sent += 256 << 10
	}
	if want := 10 << 20; sent < want*95/100 || sent > want*105/100+(512<<10) {
		t.Fatalf("sent %d bytes in 10 s, want about 10 MiB", sent)
	}
	now = now.Add(time.Hour) // the burst size is bounded
	r.Delay(now)
	if r.tokens > r.BytesPerSecond/10 {
		t.Fatalf("got %d tokens, want at most 100 ms of traffic", r.tokens)
	}
	if wait := r.Delay(now.Add(-time.Minute)); wait < 0 || wait > time.Second {
		t.Fatalf("delay after a backward clock jump = %v, want 0 to 1s", wait)
	}
}
