package ratelimit

import (
	"math"
	"testing"
	"time"
)

// A sender that sends as soon as the limiter allows must achieve the configured rate.
func TestLimiterSustainsConfiguredRate(t *testing.T) {
	begin := time.Unix(1000, 0)
	l, now, sent := New(1<<20), begin, 0
	for now.Sub(begin) < 10*time.Second {
		now = now.Add(l.Delay(now))
		if wait := l.Reserve(now, 256<<10); wait != 0 {
			t.Fatalf("got a delay of %v after waiting, want 0", wait)
		}
		sent += 256 << 10
	}
	if want := 10 << 20; sent < want*95/100 || sent > want*105/100+(512<<10) {
		t.Fatalf("sent %d bytes in 10 s, want about 10 MiB", sent)
	}
}

func TestLimiterDelays(t *testing.T) {
	var l Limiter
	now := time.Unix(1000, 0)
	for _, step := range []struct {
		name    string
		rate    float64
		elapsed time.Duration
		bytes   int
		want    time.Duration
	}{
		{"first operation", 1000, 0, 2000, 0},
		{"concurrent operation", 1000, 0, 2000, 2*time.Second - burst},
		{"charges accumulate", 1000, 0, -2000, 4*time.Second - burst},
		{"refund", 1000, 0, 0, 2*time.Second - burst},
		{"backward clock jump", 1000, -time.Minute, 0, 2*time.Second - burst},
		{"higher rate", 2000, 0, 0, time.Second - burst},
		{"idle period", 1000, time.Hour, 1000, 0},
		{"bounded burst", 1000, 0, 0, time.Second - burst},
		{"very low rate", 1e-300, 0, 0, maxDelay},
		{"very high rate", math.MaxInt64, 0, math.MaxInt32, 0},
		{"no rate", 0, 0, math.MaxInt32, 0},
		{"no debt from an unlimited period", 1, 0, 0, 0},
	} {
		l.SetRate(step.rate)
		now = now.Add(step.elapsed)
		if got := l.Reserve(now, step.bytes); (got - step.want).Abs() > time.Millisecond {
			t.Errorf("%s: got a delay of %v, want %v", step.name, got, step.want)
		}
	}
}
