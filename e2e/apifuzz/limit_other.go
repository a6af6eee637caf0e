//go:build !linux

package apifuzz

// limitFiles is a no-op outside Linux; the system's default limit applies.
func limitFiles(int, int) error { return nil }
