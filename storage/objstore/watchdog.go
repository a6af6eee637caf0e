package objstore

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/storage/panics"
)

// cancelGrace is the additional wait after cancellation, so that only hung calls outlive their
// callers.
const cancelGrace = 5 * time.Second

var errUnresponsive = errors.New("the file system is not responding: check its mount")

// watchdog applies deadlines to file system calls, which cannot be interrupted.
type watchdog struct {
	abandoned atomic.Int64 // calls that are still running after their callers returned
}

// watch returns the result of call, or abandons it after ctx ends. While an abandoned call is
// running, further calls fail immediately, which bounds the blocked threads and their buffers.
func watch[T any](ctx context.Context, w *watchdog, call func() (T, error)) (T, error) {
	var zero T
	if w.abandoned.Load() > 0 {
		return zero, errUnresponsive
	}

	var result T
	done := make(chan error, 1)
	finish := func(err error) { done <- err }
	panics.Go("object store", finish, func() {
		var err error
		result, err = call()
		finish(err)
	})

	var expired <-chan time.Time
	for canceled := ctx.Done(); ; {
		select {
		case err := <-done:
			if p, ok := errors.AsType[*panics.Error](err); ok {
				panic(p) // as if the caller had made the call
			}
			return result, err
		case <-canceled:
			canceled = nil
			expired = time.After(cancelGrace)
		case <-expired:
			w.abandoned.Add(1)
			panics.Go("object store", nil, func() {
				<-done
				w.abandoned.Add(-1)
			})
			return zero, errUnresponsive
		}
	}
}
