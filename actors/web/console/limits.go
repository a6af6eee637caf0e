package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
)

// maxConcurrentViewsPerUser limits the CPUs that one user's large pages occupy. Request memory
// limits the pages of all users.
const maxConcurrentViewsPerUser = 3

var errTooManyViews = httpError{
	status: http.StatusServiceUnavailable,
	text:   "too many concurrent requests for large pages in the console; try again",
}

// viewLimiter is a semaphore with a limit per user. The zero value is ready for concurrent use.
type viewLimiter struct {
	mu       sync.Mutex
	byUser   map[string]int
	waiting  []string      // the user of each waiting request
	released chan struct{} // closed and replaced by each release
}

// acquire waits for a slot. It returns errTooManyViews if ctx ends first.
func (l *viewLimiter) acquire(ctx context.Context, user string) error {
	l.mu.Lock()
	l.waiting = append(l.waiting, user)
	l.mu.Unlock()
	defer l.endWait(user)

	for {
		released, ok := l.tryAcquire(user)
		if ok {
			return nil
		}

		select {
		case <-released:
		case <-ctx.Done():
			return errTooManyViews
		}
	}
}

func (l *viewLimiter) endWait(user string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.waiting, user)
	l.waiting = slices.Delete(l.waiting, i, i+1)
}

func (l *viewLimiter) hasWaiters(user string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byUser[user] >= maxConcurrentViewsPerUser && slices.Contains(l.waiting, user)
}

func (l *viewLimiter) tryAcquire(user string) (released <-chan struct{}, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.byUser == nil {
		l.byUser = map[string]int{}
		l.released = make(chan struct{})
	}

	if l.byUser[user] >= maxConcurrentViewsPerUser {
		return l.released, false
	}
	l.byUser[user]++
	return nil, true
}

func (l *viewLimiter) release(user string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.byUser[user]--
	if l.byUser[user] == 0 {
		delete(l.byUser, user)
	}

	close(l.released)
	l.released = make(chan struct{})
}

// limitViews wraps a handler that expands stored data, such as records, schemas or metrics. A
// request waits up to the page timeout for a slot and for viewBytes of memory. It holds both
// until its response is sent.
func (c *Console) limitViews(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), c.options.PageTimeout)
		defer cancel()

		caller, err := c.authenticate(r)
		if err == nil {
			err = c.views.acquire(ctx, ownerOf(caller))
		}
		if err != nil {
			c.renderError(w, r, err)
			return
		}
		defer c.views.release(ownerOf(caller))

		endHold := httplimit.Hold(ctx, func() bool { return c.views.hasWaiters(ownerOf(caller)) })
		defer endHold()

		if err := reserveForPage(ctx, viewBytes); err != nil {
			c.renderError(w, r, err)
			return
		}

		next(w, r)
	}
}

const responseChunkBytes = 64 << 10

// responseBody sends the response status with the first bytes of the body.
type responseBody struct {
	w       http.ResponseWriter
	status  int
	started bool
}

func newResponseBody(w http.ResponseWriter, status int) *responseBody {
	return &responseBody{w: w, status: status}
}

// Write implements io.Writer. It returns errResponseAborted if the client has disconnected or is
// below the listener's minimum rate.
func (b *responseBody) Write(p []byte) (int, error) {
	if !b.started {
		b.started = true
		b.w.WriteHeader(b.status)
	}

	n, err := b.w.Write(p)
	if err != nil {
		return n, errResponseAborted
	}
	return n, nil
}

var errResponseAborted = errors.New("client did not read the response")
