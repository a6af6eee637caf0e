package minrate

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
)

// BytesPerSecond is the lowest rate that counts as progress.
const BytesPerSecond = 8 << 10

// Lag is the time by which a transfer is behind BytesPerSecond. The zero value is a new transfer.
type Lag struct{ behind time.Duration }

// Record accounts for bytes that took elapsed to transfer. A fast transfer reduces the lag, but
// earns no credit for a later stall.
func (l *Lag) Record(bytes int, elapsed time.Duration) {
	allowance := time.Duration(bytes) * (time.Second / BytesPerSecond)
	l.behind = max(l.behind+max(elapsed, 0)-allowance, 0)
}

// Remaining returns the time without further bytes until the lag reaches timeout. It is negative if
// the lag already exceeds it.
func (l *Lag) Remaining(timeout time.Duration) time.Duration { return timeout - l.behind }

// Watchdog cancels a context when the Lag of a transfer reaches a timeout. It is safe for
// concurrent use.
type Watchdog struct {
	runtime actors.Runtime
	timeout time.Duration
	cancel  context.CancelFunc

	mu         sync.Mutex
	timer      actors.Timer // nil once stopped
	lag        Lag          // as of recordedAt
	recordedAt time.Time
	progressed bool // since the timer was started
	expired    bool
}

// Watch returns the context of a new transfer and its Watchdog, which the caller must stop.
func Watch(parent context.Context, r actors.Runtime, timeout time.Duration) (context.Context, *Watchdog) {
	ctx, cancel := context.WithCancel(parent)
	w := &Watchdog{runtime: r, timeout: timeout, cancel: cancel, recordedAt: r.Now()}

	// The timer can fire before it is assigned.
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = r.After(timeout, w.check)
	return ctx, w
}

// Record accounts for transferred bytes.
func (w *Watchdog) Record(bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()

	now := w.runtime.Now()
	w.lag.Record(bytes, now.Sub(w.recordedAt))
	w.recordedAt = now
	w.progressed = true
}

// Renew restarts the whole timeout. It is for a caller that awaits transfers whose rate another
// Watchdog enforces.
func (w *Watchdog) Renew() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.lag = Lag{}
	w.recordedAt = w.runtime.Now()
	w.progressed = true
}

// Stop cancels the context, and reports whether the timeout had already done so.
func (w *Watchdog) Stop() (expired bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
	w.cancel()
	return w.expired
}

// check runs when the timer fires. Progress is too frequent to restart the timer each time.
func (w *Watchdog) check() {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.timer == nil {
		return
	}

	silence := max(w.runtime.Now().Sub(w.recordedAt), 0)
	remaining := w.lag.Remaining(w.timeout) - silence
	if w.progressed && remaining > 0 {
		w.progressed = false
		w.timer = w.runtime.After(remaining, w.check)
		return
	}

	w.expired = true
	w.cancel()
}
