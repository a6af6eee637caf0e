//go:build !linux

package apifuzz

// limitFiles does nothing here: the descriptors are what the system gives.
func limitFiles(int, int) error { return nil }
