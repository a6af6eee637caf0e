package steady

import "github.com/troupe-mq/troupe/e2e/internal/standalone"

// Host replaces testing.TB as the owner of cluster processes outside tests.
type Host = standalone.Host

// WithHost calls f with a new Host and always runs its cleanups.
func WithHost(f func(*Host) error) error { return standalone.Run("bench", f) }

// Logf prints a progress message.
func Logf(format string, args ...any) { standalone.Logf(format, args...) }
