package source

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/stall"
)

// excludeWait returns admit, changed so that its duration does not count against the source.
func excludeWait(conn *stall.Conn, admit func(bytes int) error) func(bytes int) error {
	if admit == nil {
		return nil
	}
	return func(bytes int) error {
		start := time.Now()
		err := admit(bytes)
		conn.PostponeRead(time.Since(start))
		return err
	}
}

// callSet contains the contexts of a client's calls in progress. A call can wait behind the
// response to another call, so all of them progress when any response does. A connection's own
// deadline still ends a call whose broker is unresponsive.
type callSet struct {
	mu       sync.Mutex
	contexts map[*context.Context]bool
}

// add reports progress to ctx until remove is called. s may be nil.
func (s *callSet) add(ctx context.Context) (remove func()) {
	if s == nil {
		return func() {}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.contexts[&ctx] = true

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.contexts, &ctx)
	}
}

func (s *callSet) reportProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ctx := range s.contexts {
		stall.Renew(*ctx)
	}
}
