package ratelimit

import (
	"sync"
	"time"
)

const (
	// burst is the bucket size, as a duration of traffic at the configured rate.
	burst = 100 * time.Millisecond
	// unlimited is the rate in bytes per second at or above which nothing is throttled.
	unlimited = 1 << 40
	// maxDelay prevents an overflow if the rate is very low.
	maxDelay = 365 * 24 * time.Hour
)

// Limiter is a token bucket whose balance can be negative, so it admits an operation of any size and
// delays the following ones. It is safe for concurrent use. The zero value is unlimited.
type Limiter struct {
	mu      sync.Mutex
	rate    float64 // bytes per second; 0 means unlimited
	debt    float64 // bytes charged in excess of the rate, as of updated
	updated time.Time
}

// New returns a Limiter with the given rate. See SetRate.
func New(bytesPerSecond float64) *Limiter {
	l := &Limiter{}
	l.SetRate(bytesPerSecond)
	return l
}

// SetRate changes the rate, including for the bytes already charged. A rate of 0 or less is
// unlimited.
func (l *Limiter) SetRate(bytesPerSecond float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rate = bytesPerSecond
	if l.rate < 0 || l.rate >= unlimited {
		l.rate = 0
	}
}

// Delay returns the time to wait before the next operation.
func (l *Limiter) Delay(now time.Time) time.Duration { return l.Reserve(now, 0) }

// Reserve charges an operation and returns the time to wait before starting it. A negative size
// refunds part of an earlier charge.
func (l *Limiter) Reserve(now time.Time, bytes int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.rate == 0 {
		l.debt = 0
		return 0
	}

	// The clock can jump backward.
	elapsed := max(now.Sub(l.updated), 0)
	l.debt = max(l.debt-elapsed.Seconds()*l.rate, 0)
	l.updated = now

	// The delay depends only on earlier operations, so an operation of any size can start.
	excessSeconds := l.debt/l.rate - burst.Seconds()
	l.debt = max(l.debt+float64(bytes), 0)
	if excessSeconds <= 0 {
		return 0
	}

	delay := time.Duration(min(excessSeconds, maxDelay.Seconds()) * float64(time.Second))
	return delay.Truncate(time.Millisecond) + time.Millisecond
}
