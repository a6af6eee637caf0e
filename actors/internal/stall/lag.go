package stall

import "time"

// MinBytesPerSecond is the lowest rate that a transfer can sustain without stalling.
const MinBytesPerSecond = 8 << 10

// Lag is the time by which a transfer is behind MinBytesPerSecond. The zero value is a new
// transfer.
type Lag struct{ behind time.Duration }

// Record accounts for bytes that took elapsed to transfer. A fast transfer reduces the lag, but
// earns no credit for a later stall.
func (l *Lag) Record(bytes int, elapsed time.Duration) {
	allowance := time.Duration(bytes) * (time.Second / MinBytesPerSecond)
	l.behind = max(l.behind+max(elapsed, 0)-allowance, 0)
}

// Remaining returns the time without further bytes until the lag reaches timeout. It is negative if
// the lag already exceeds it.
func (l *Lag) Remaining(timeout time.Duration) time.Duration { return timeout - l.behind }
