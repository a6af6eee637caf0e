package records

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// ackWatchdog cancels a context if records are in flight and none completes within the timeout. The
// client would otherwise retry indefinitely. Every response restarts the timer, so large or slow
// inputs do not time out.
type ackWatchdog struct {
	timeout  time.Duration
	mu       sync.Mutex
	inFlight int
	timer    *time.Timer
}

// newAckWatchdog returns a watchdog and the context that it cancels on timeout.
func newAckWatchdog(ctx context.Context, timeout time.Duration) (*ackWatchdog, context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := &ackWatchdog{timeout: timeout}
	w.timer = time.AfterFunc(timeout, func() { cancel(ackTimeoutError(timeout)) })
	w.timer.Stop()

	stop := func() {
		w.timer.Stop()
		cancel(nil)
	}
	return w, ctx, stop
}

// onSend must be called before each record is produced.
func (w *ackWatchdog) onSend() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inFlight++
	if w.inFlight == 1 {
		w.timer.Reset(w.timeout)
	}
}

// onResponse must be called once when each record succeeds or fails.
func (w *ackWatchdog) onResponse() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inFlight--
	if w.inFlight == 0 {
		w.timer.Stop()
	} else {
		w.timer.Reset(w.timeout)
	}
}

// ackTimeoutError reports that no record was acknowledged for the given duration.
type ackTimeoutError time.Duration

func (e ackTimeoutError) Error() string {
	return fmt.Sprintf("no acknowledgement from the cluster for %v (--timeout); unacknowledged records may "+
		"still have been written", time.Duration(e))
}
