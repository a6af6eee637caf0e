//go:build !linux

package nanosleep

import "time"

// Alarm waits for a deadline using a Go timer.
type Alarm struct{}

// NewAlarm returns an Alarm for one goroutine. The caller must close it.
func NewAlarm() (Alarm, error) { return Alarm{}, nil }

// Await blocks until at.
func (Alarm) Await(at time.Time) error {
	time.Sleep(time.Until(at)) //nolint:forbidigo // injected latency
	return nil
}

// Close releases the timer.
func (Alarm) Close() {}
