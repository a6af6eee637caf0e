package mirror

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Host provides access to the local node and its cluster. All methods are safe for concurrent use.
type Host interface {
	Now() time.Time
	Image() *metadata.Image
	// SyncMetadata blocks until the image contains all committed changes.
	SyncMetadata() error
	IsMetaLeader() bool
	Alive(metadata.NodeID) bool
	// Replica returns the local replica of a Raft group, or nil.
	Replica(storage.RaftGroupID) *replica.Ref
	Setting(name string) configdef.Value
	TopicSetting(t *metadata.Topic, name string) configdef.Value
	SubmitAdminCommand(context.Context, metadata.Command) error
	CreateTopic(
		ctx context.Context, name string, partitions int, settings map[string]string, link metadata.TopicMirror,
	) error
	GrowTopic(ctx context.Context, t *metadata.Topic, partitions int) error
	AlterTopic(ctx context.Context, t *metadata.Topic, settings map[string]string) error
	// Report returns a node's Service.LocalReport.
	Report(ctx context.Context, from metadata.NodeID, r ReportRequest) (Report, error)
	// CommitOffsets calls offsets.Manager.CommitMirrored on the group's coordinator.
	CommitOffsets(context.Context, offsets.MirroredGroup) error
}

const (
	defaultMemoryBytes = 128 << 20
	// pollInterval is the interval at which leadership and the progress of a promotion are checked.
	pollInterval = 100 * time.Millisecond
)

// Service runs the mirrors on one node and implements Admin.
type Service struct {
	host        Host
	log         *slog.Logger
	memory      *semaphore.Weighted // fetched bytes that are not yet committed
	memoryBytes int
	loops       sync.WaitGroup

	mu   sync.Mutex
	runs map[string]*run
}

// run is the execution of one version of a mirror.
type run struct {
	*Service
	mirror   *metadata.Mirror
	observed *observations
	cancel   context.CancelFunc
}

// observations is the volatile status of a mirror on this node. It outlives changes to the mirror.
type observations struct {
	bytes      atomic.Int64
	lastSync   atomic.Pointer[SyncStatus]
	partitions sync.Map // progress by storage.RaftGroupID
}

// NewService returns a Service with a budget for fetch responses. A budget of 0 selects the
// default.
func NewService(h Host, log *slog.Logger, memoryBytes int64) *Service {
	memoryBytes = cmp.Or(memoryBytes, defaultMemoryBytes)
	return &Service{
		host: h, log: log, memory: semaphore.NewWeighted(memoryBytes), memoryBytes: int(memoryBytes),
		runs: make(map[string]*run),
	}
}

// Reconcile restarts the loops of each mirror that changed. It does not block. Old and new loops
// may overlap, which is safe because imports are conditional on the log end offset and the session.
func (s *Service) Reconcile() {
	s.mu.Lock()
	defer s.mu.Unlock()
	mirrors := s.host.Image().Mirrors
	for name, r := range s.runs {
		if m := mirrors[name]; m == nil || m.ID != r.mirror.ID {
			r.cancel()
			delete(s.runs, name)
		}
	}
	for name, m := range mirrors {
		switch old := s.runs[name]; {
		case old == nil:
			s.runs[name] = s.start(m, &observations{})
		case old.mirror != m:
			old.cancel()
			s.runs[name] = s.start(m, old.observed)
		}
	}
}

func (s *Service) start(m *metadata.Mirror, observed *observations) *run {
	ctx, cancel := context.WithCancel(context.Background())
	r := &run{s, m, observed, cancel}
	switch m.State {
	case metadata.MirrorRunning:
		s.loops.Go(func() { r.runWorker(ctx) })
		s.loops.Go(func() { r.runSyncer(ctx) })
	case metadata.MirrorPaused:
		s.loops.Go(func() { r.runTransitions(ctx) })
	case metadata.MirrorPromoting:
		s.loops.Go(func() { r.runTransitions(ctx) })
		s.loops.Go(func() { r.runPromotion(ctx) })
	}
	return r
}

// Close stops all loops and waits for them. Reconcile must not be called concurrently or
// afterwards.
func (s *Service) Close() {
	s.mu.Lock()
	for _, r := range s.runs {
		r.cancel()
	}
	s.mu.Unlock()
	s.loops.Wait()
}

// observationsOf never returns nil.
func (s *Service) observationsOf(m *metadata.Mirror) *observations {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.runs[m.Name]; r != nil && r.mirror.ID == m.ID {
		return r.observed
	}
	return &observations{}
}

// guard converts a panic in f to an error. The client library does not expect inconsistent
// responses, and a source must not be able to stop this node.
func (s *Service) guard(f func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			s.log.Error("panic while processing a mirror source response", "panic", cause, "stack",
				string(debug.Stack()))
			err = fmt.Errorf("process a response from the source: %v", cause)
		}
	}()
	return f()
}

// sleep waits for d and returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
