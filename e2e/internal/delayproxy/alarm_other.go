//go:build !linux

package delayproxy

import "time"

// alarm waits for a deadline using a Go timer.
type alarm struct{}

func newAlarm() (alarm, error) { return alarm{}, nil }

func (alarm) await(at time.Time) error {
	time.Sleep(time.Until(at)) //nolint:forbidigo // injected latency
	return nil
}

func (alarm) close() {}
