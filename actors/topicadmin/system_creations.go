package topicadmin

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
)

// systemCreationTimeout limits one attempt to create a system topic.
const systemCreationTimeout = 10 * time.Second

// SystemCreations runs a node's creations of the internal topics and the schema registry's topic.
// These topics serve all clients, so a creation is charged to no tenant and continues if the client
// that triggered it disconnects. Concurrent callers share one creation per topic.
//
// The zero value is ready for use. It is safe for concurrent use.
type SystemCreations struct {
	mu       sync.Mutex
	inFlight map[string]*systemCreation // by topic name
}

type systemCreation struct {
	done chan struct{}
	err  error // set before done is closed
}

// run calls create in the background, unless the topic is already being created, and waits for the
// result. It returns REQUEST_TIMED_OUT if ctx is done first.
func (s *SystemCreations) run(
	ctx context.Context, rt actors.Runtime, name string, create func(context.Context) error,
) error {
	creation, isNew := s.join(name)
	if isNew {
		rt.Go(func() {
			detached, cancel := rt.Timeout(context.Background(), systemCreationTimeout)
			defer cancel()
			s.finish(name, creation, create(detached))
		})
	}

	if rt.Wait(actors.Forever, creation.done, ctx.Done()) != 0 {
		return protocol.Errorf(kerr.RequestTimedOut, "topic %s is still being created; retry the request", name)
	}
	return creation.err
}

// join returns the topic's in-flight creation. If it is new, the caller must finish it.
func (s *SystemCreations) join(name string) (creation *systemCreation, isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if creation := s.inFlight[name]; creation != nil {
		return creation, false
	}

	if s.inFlight == nil {
		s.inFlight = make(map[string]*systemCreation)
	}
	creation = &systemCreation{done: make(chan struct{})}
	s.inFlight[name] = creation
	return creation, true
}

// finish publishes the result of a creation. After a failure, the next caller starts a new attempt.
func (s *SystemCreations) finish(name string, creation *systemCreation, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	delete(s.inFlight, name)
	creation.err = err
	close(creation.done)
}
