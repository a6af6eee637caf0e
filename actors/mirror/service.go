package mirror

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/internal/metaclient"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Replicas provides the local replicas.
type Replicas interface {
	// Get returns the local replica of a Raft group, or nil.
	Get(storage.RaftGroupID) *replica.Ref
}

// Options contains the dependencies of a Service.
type Options struct {
	Metadata *metaclient.Client
	RPCs     rpc.Transport
	Topics   topicadmin.Cluster
	Replicas Replicas
	Groups   *coordinator.Host[*group.Coordinator]
	Dial     source.Dialer
	// MemoryBytes is the budget for fetch responses. 0 selects the default.
	MemoryBytes int64
}

const (
	defaultMemoryBytes = 128 << 20
	// pollInterval is the interval at which leadership and the progress of a promotion are checked.
	pollInterval = 100 * time.Millisecond
)

// Service runs the mirrors on one node and implements Admin.
type Service struct {
	node        *nodectx.Node
	options     Options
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

// NewService returns a Service, which starts no mirror until Run is called.
func NewService(node *nodectx.Node, o Options) *Service {
	budget := cmp.Or(o.MemoryBytes, defaultMemoryBytes)
	return &Service{
		node: node, options: o, memory: semaphore.NewWeighted(budget), memoryBytes: int(budget),
		runs: make(map[string]*run),
	}
}

// Run starts and stops mirror workers to match the metadata, until the node stops.
func (s *Service) Run() {
	defer s.close()
	for !s.node.Stopped() {
		changed := s.node.ImageChanged.Changed()
		s.reconcile()
		s.node.Wait(actors.Forever, changed, s.node.Stopping)
	}
}

// reconcile restarts the loops of each mirror that changed. It does not block. Old and new loops
// may overlap, which is safe because imports are conditional on the log end offset and the session.
func (s *Service) reconcile() {
	s.mu.Lock()
	defer s.mu.Unlock()
	mirrors := s.node.Image().Mirrors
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

// close stops all loops and waits for them.
func (s *Service) close() {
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

// dial returns a Remote, which the caller must close.
func (s *Service) dial(o source.DialOptions) (source.Remote, error) {
	o.Log = s.node.Log
	return s.options.Dial(o)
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
