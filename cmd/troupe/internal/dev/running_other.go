//go:build !linux

package dev

// isRunning always returns false on this platform: a child is assumed to stop as soon as it is
// signaled.
func isRunning(int) bool { return false }
