package javacompat

import (
	"context"
	"time"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/backoff"
)

// Throttle is the --throughput limit in records per second. A negative value is unlimited.
type Throttle float64

// Check rejects rates at or near zero, which would block indefinitely.
func (t Throttle) Check() error {
	if t < 0 || t >= 0.001 {
		return nil
	}
	return cli.Usagef("--throughput must be at least 0.001 records per second, or -1 for unlimited; got %v", float64(t))
}

// Wait blocks until the record with the given zero-based index is due. It returns false if ctx is
// done.
func (t Throttle) Wait(ctx context.Context, start time.Time, index int64) bool {
	if t < 0 {
		return ctx.Err() == nil
	}

	due := start.Add(time.Duration(float64(index) / float64(t) * float64(time.Second)))
	if early := time.Until(due); early > time.Millisecond { // timers are too coarse for shorter delays
		return backoff.Sleep(ctx, early) == nil
	}
	return ctx.Err() == nil
}
