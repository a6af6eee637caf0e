package measure

import "github.com/troupe-mq/troupe/e2e/internal/standalone"

// Host stands in for a test: e2e/internal/cluster wants one to hang its processes on.
type Host = standalone.Host

// Guarded runs f with a host and cleans up behind it, whatever happened.
func Guarded(f func(*Host) error) error { return standalone.Run("bench", f) }

// Say tells whoever watches how the work goes.
func Say(format string, args ...any) { standalone.Logf(format, args...) }
