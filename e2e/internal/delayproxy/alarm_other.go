//go:build !linux

package delayproxy

import "time"

// alarm waits until a time, as exactly as Go's timers are.
type alarm struct{}

func newAlarm() (alarm, error) { return alarm{}, nil }

func (alarm) await(at time.Time) error { <-time.After(time.Until(at)); return nil }

func (alarm) close() {}
