package handler

import (
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A session's partition is idle if another read would have nothing to report. An incremental fetch reads only
// the active partitions, so its cost does not depend on the size of the session. A partition becomes active when
// the request lists it, its replica publishes a view, or the idleConditions change.
//
// No authorization decision is cached: an idle partition discloses nothing, and every read is authorized.

// idleRecheckInterval is the time after which a fetch reads the idle partitions again. This renews a follower's
// record of its consumers, and applies changes of the preferred read replica, which depends on other nodes.
const idleRecheckInterval = time.Second

// idleConditions are the inputs that all reads of a fetch share.
type idleConditions struct {
	metadataIndex  uint64 // covers topics and ACLs
	version        int16
	isolationLevel int8
	serving        bool
	acceptsClients bool
}

func (f *fetchState) idleConditions(image *metadata.Image) idleConditions {
	local := f.call.Cluster.Health().Local()
	return idleConditions{
		metadataIndex:  image.Index,
		version:        f.request.Version,
		isolationLevel: f.request.IsolationLevel,
		serving:        local.Serving(),
		acceptsClients: acceptsClients(local),
	}
}

// activateChanged activates the partitions that may have something to report. The caller must hold s.mu.
func (s *fetchSession) activateChanged(conditions idleConditions, now time.Time) {
	s.changes.drain(s.activate)
	if conditions == s.conditions && now.Sub(s.rechecked).Abs() < idleRecheckInterval {
		return
	}

	s.conditions = conditions
	s.rechecked = now
	for s.idle.Len() > 0 {
		s.activate(s.idle.Front().Value.(*cachedPartition))
	}
}

// activate appends p to the read order if it is idle. The caller must hold s.mu.
func (s *fetchSession) activate(p *cachedPartition) {
	if p.idle {
		s.idle.Remove(p.element)
		p.element = s.active.PushBack(p)
		p.idle = false
	}
}

// setIdle removes an active partition from the read order. Its watch must precede its last read, or a change
// could be missed. The caller must hold s.mu.
func (s *fetchSession) setIdle(p *cachedPartition) {
	s.active.Remove(p.element)
	p.element = s.idle.PushBack(p)
	p.idle = true
}

// watch makes ref the replica whose changes activate p. A nil ref cancels the watch. The caller must hold s.mu.
func (s *fetchSession) watch(p *cachedPartition, ref *replica.Ref) {
	if p.watched == ref {
		return
	}

	if p.watched != nil {
		p.unwatch()
		p.unwatch = nil
	}

	p.watched = ref
	if ref != nil {
		p.unwatch = ref.Watch(func() { s.changes.push(p) })
	}
}

// changeQueue collects the partitions of a session whose replicas have changed. It has its own mutex, because
// replica actors must not wait for the session's reads. It is safe for concurrent use.
type changeQueue struct {
	mu         sync.Mutex
	partitions []*cachedPartition // without duplicates
	wake       chan struct{}      // of the latest fetch that waited; may be nil
}

func (q *changeQueue) push(p *cachedPartition) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if !p.queued {
		p.queued = true
		q.partitions = append(q.partitions, p)
	}

	select {
	case q.wake <- struct{}{}:
	default: // A signal is already pending, or no fetch has subscribed.
	}
}

// drain empties the queue and calls visit for each partition. visit must not block.
func (q *changeQueue) drain(visit func(*cachedPartition)) {
	q.mu.Lock()
	defer q.mu.Unlock()

	for _, p := range q.partitions {
		p.queued = false
		visit(p)
	}

	clear(q.partitions)
	q.partitions = q.partitions[:0]
}

// subscribe returns a channel that signals later changes. It replaces the previous channel, so that a
// superseded fetch cannot consume the signal for its successor.
func (q *changeQueue) subscribe() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.wake = make(chan struct{}, 1)
	return q.wake
}
