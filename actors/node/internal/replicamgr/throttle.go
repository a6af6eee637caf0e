package replicamgr

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/ratelimit"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	// throttleRefreshInterval bounds the time until the shares of a follower rate reflect a leader
	// change.
	throttleRefreshInterval = time.Second
	// raftMessageAdvance is the time by which Raft messages may run ahead of the rate. It exceeds the
	// heartbeat interval, at which Raft retries them. Otherwise chunks would starve them.
	raftMessageAdvance = 500 * time.Millisecond
)

// throttle enforces Kafka's replication throttles and implements replica.Throttle. The sender
// enforces both rates: the nodes that send to a destination each use an equal share of its follower
// rate (ADR 4).
//
// The receiver cannot enforce its own rate, because it could only discard appends that have already
// used the network.
type throttle struct {
	self     metadata.NodeID
	now      func() time.Time
	image    func() *metadata.Image
	leaderOf func(storage.RaftGroupID) metadata.NodeID

	mu        sync.Mutex
	leader    ratelimit.Limiter
	followers map[metadata.NodeID]*ratelimit.Limiter
	// limiters has an entry for each throttled replica in the cluster, as of builtFrom and builtAt.
	limiters  map[storage.ReplicaID][]*ratelimit.Limiter
	builtFrom *metadata.Image
	builtAt   time.Time
}

// Applies implements replica.Throttle.
func (t *throttle) Applies(to storage.ReplicaID) bool {
	_, throttled := t.lookup(to)
	return throttled
}

// Admits implements replica.Throttle.
func (t *throttle) Admits(to storage.ReplicaID) bool { return t.delay(to) <= raftMessageAdvance }

// Charge implements replica.Throttle.
func (t *throttle) Charge(to storage.ReplicaID, bytes int) {
	limiters, _ := t.lookup(to)
	for _, l := range limiters {
		l.Reserve(t.now(), bytes)
	}
}

// delay returns the time until the current rates allow more data for a replica.
func (t *throttle) delay(to storage.ReplicaID) (d time.Duration) {
	limiters, _ := t.lookup(to)
	for _, l := range limiters {
		d = max(d, l.Delay(t.now()))
	}
	return d
}

func (t *throttle) lookup(to storage.ReplicaID) (limiters []*ratelimit.Limiter, throttled bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	image := t.image()
	isStale := image != t.builtFrom
	if !isStale && len(t.limiters) > 0 {
		isStale = t.now().Sub(t.builtAt).Abs() >= throttleRefreshInterval
	}
	if isStale {
		t.rebuildLocked(image)
	}

	limiters, throttled = t.limiters[to]
	return limiters, throttled
}

// rebuildLocked assigns limiters to all throttled replicas in the image. The caller must hold t.mu.
func (t *throttle) rebuildLocked(image *metadata.Image) {
	t.builtFrom = image
	t.builtAt = t.now()
	t.limiters = make(map[storage.ReplicaID][]*ratelimit.Limiter)

	senders := make(map[metadata.NodeID][]metadata.NodeID)
	for _, topic := range image.Topics {
		for _, p := range topic.Partitions {
			if image.IsThrottled(p) {
				t.addPartition(p, senders)
			}
		}
	}
}

// addPartition assigns limiters to the new replicas of p. senders accumulates the sending nodes of
// each destination.
func (t *throttle) addPartition(p *metadata.Partition, senders map[metadata.NodeID][]metadata.NodeID) {
	for _, r := range p.Replicas {
		if !r.Pending || r.Reinstated {
			continue
		}

		var limiters []*ratelimit.Limiter
		if rate := t.builtFrom.ThrottleRate(metadata.LeaderThrottle, p, t.self); rate > 0 {
			t.leader.SetRate(float64(rate))
			limiters = append(limiters, &t.leader)
		}
		if rate := t.builtFrom.ThrottleRate(metadata.FollowerThrottle, p, r.Node); rate > 0 {
			if leader := t.leaderOf(p.RaftGroup); !slices.Contains(senders[r.Node], leader) {
				senders[r.Node] = append(senders[r.Node], leader)
			}

			// All partitions with this destination share one limiter, so the last of them sets the
			// rate for the complete list of senders.
			l := t.followerLimiter(r.Node)
			l.SetRate(float64(rate) / float64(len(senders[r.Node])))
			limiters = append(limiters, l)
		}

		t.limiters[r.ID] = limiters
	}
}

func (t *throttle) followerLimiter(n metadata.NodeID) *ratelimit.Limiter {
	if t.followers == nil {
		t.followers = make(map[metadata.NodeID]*ratelimit.Limiter)
	}
	if t.followers[n] == nil {
		t.followers[n] = new(ratelimit.Limiter)
	}
	return t.followers[n]
}
