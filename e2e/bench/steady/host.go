package steady

import "github.com/troupe-mq/troupe/e2e/internal/standalone"

// Host replaces testing.TB as the owner of cluster processes outside tests.
type Host = standalone.Host

// withHost calls f with a new Host and always runs its cleanups.
func withHost(f func(*Host) error) error { return standalone.Run("bench", f) }

// Logf prints a progress message.
func Logf(format string, args ...any) { standalone.Logf(format, args...) }
