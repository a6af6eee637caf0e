package javacompat

import (
	"context"
	"time"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Throttle is what --throughput says: records a second, or without a bound if it is negative.
type Throttle float64

// Check refuses what would wait for ever.
func (t Throttle) Check() error {
	if t < 0 || t >= 0.001 {
		return nil
	}
	return cli.Usagef("--throughput is 0.001 records a second or more, or -1 for as many as the cluster takes, not %v", float64(t))
}

// Wait waits until it is time for a record that has so many before it, and reports whether ctx
// still lasts.
func (t Throttle) Wait(ctx context.Context, start time.Time, before int64) bool {
	if t < 0 {
		return ctx.Err() == nil
	}
	due := start.Add(time.Duration(float64(before) / float64(t) * float64(time.Second)))
	if early := time.Until(due); early > time.Millisecond { // for less a timer is too coarse
		select {
		case <-ctx.Done():
		case <-time.After(early):
		}
	}
	return ctx.Err() == nil
}
