package replica

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/partition"
)

// ProducerLimiter counts the idempotent producers tracked by all replicas on a node, and divides its capacity among
// topics. It is safe for concurrent use. A nil limiter imposes no limit.
type ProducerLimiter struct {
	capacity int64
	count    atomic.Int64 // copy of byTopic.Total(), readable without mu

	mu       sync.Mutex
	byTopic  fairshare.Usage
	replicas map[*producerUsage]struct{} // replicas that have producers
}

// ProducerBytes is the approximate memory used by one producer's state.
const ProducerBytes = 256

// minProducersPerPartition is the limit guaranteed to each partition regardless of node-wide usage.
const minProducersPerPartition = 128

// Producer IDs are free to obtain or forge, so a client that uses a new ID per batch could exhaust
// the limit and block all new producers until its IDs expire. The last 1/reserveDivisor of a partition's limit is
// therefore a reserve, which admits a client only while it has more free slots than the client has producers.
const (
	reserveDivisor        = 8
	reserveIntervalMillis = 5 * 60_000
	// minProducersForOwners is the producer count from which a partition records the owners of new producers.
	minProducersForOwners = minProducersPerPartition / 2
)

// A full partition still admits a further 1/adminReserveDivisor of its limit from administrators in each reserve
// interval. Other clients stop at maxUserProducers, so that this reserve fits below the hard limit.
const (
	adminReserveDivisor = 16
	maxUserProducers    = partition.MaxProducers - partition.MaxProducers/adminReserveDivisor
)

// ownerOf identifies a client by principal, or by source network if it is anonymous.
func ownerOf(c authz.Client) fairshare.Tenant {
	if c.Principal != authz.Anonymous {
		return fairshare.Tenant{ID: fairshare.IDOf(c.Principal.String())}
	}
	return fairshare.Tenant{ID: fairshare.IDOf(preauth.SourcePrefix(c.Host).String())}
}

// NewProducerLimiter returns a limiter for capacity producers.
func NewProducerLimiter(capacity int64) *ProducerLimiter {
	return &ProducerLimiter{capacity: capacity, replicas: make(map[*producerUsage]struct{})}
}

// Count returns the number of tracked producers.
func (p *ProducerLimiter) Count() int64 { return p.count.Load() }

// Levels measures the producers of the node, and those of the partition that is closest to its limit.
func (p *ProducerLimiter) Levels() []fairshare.Level {
	p.mu.Lock()
	defer p.mu.Unlock()

	node := fairshare.Level{Pool: "producers", Used: p.byTopic.Total(), Capacity: p.capacity}
	fullest := fairshare.Level{Pool: "partition_producers", Capacity: partition.MaxProducers}
	largestID := p.byTopic.Level(node.Pool, p.capacity).Tenant

	var largestTopic, fullestTopic string
	for usage := range p.replicas {
		if usage.topicID.ID == largestID {
			largestTopic = usage.topic
		}

		level := fairshare.Level{
			Pool:     fullest.Pool,
			Used:     int64(usage.counted),
			Capacity: int64(p.partitionLimitLocked(usage)),
		}
		winsTie := level.Ratio() == fullest.Ratio() && usage.topic < fullestTopic
		if level.Ratio() > fullest.Ratio() || winsTie {
			fullest = level
			fullestTopic = usage.topic
		}
	}

	node.Object = fmt.Sprintf("topic %q", largestTopic)
	fullest.Object = fmt.Sprintf("topic %q", fullestTopic)
	return []fairshare.Level{node, fullest}
}

// partitionLimit returns the current producer limit for one partition, or 0 for no limit. It is
// based on the topic's free capacity, so that a single partition cannot exhaust it.
func (p *ProducerLimiter) partitionLimit(s *producerUsage) int {
	if p == nil {
		return 0
	}

	if p.capacity-p.count.Load() >= partition.MaxProducers {
		return partition.MaxProducers
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	return p.partitionLimitLocked(s)
}

func (p *ProducerLimiter) partitionLimitLocked(s *producerUsage) int {
	free := p.capacity - p.byTopic.Load(s.topicID, p.capacity)
	return int(min(max(free, minProducersPerPartition), partition.MaxProducers))
}

// unreservedLimit returns the part of the partition limit that is available to all clients.
func (p *ProducerLimiter) unreservedLimit(s *producerUsage) int {
	limit := p.partitionLimit(s)
	return limit - limit/reserveDivisor
}

// stageRecords stages a client's records subject to the producer limit. The client's identity
// matters only when the unreserved capacity is exhausted.
func (p *ProducerLimiter) stageRecords(
	to *partition.Partition, m *AppendRequest, o partition.StageOptions, s *producerUsage, now func() int64,
) (partition.Staged, *protocol.Error) {
	o.MaxProducers = p.unreservedLimit(s)
	staged, err := to.Stage(m.Batches, o)
	if p == nil {
		return staged, err
	}

	if err == partition.ErrTooManyProducers {
		owned := int(s.byOwner.Used(ownerOf(m.From)))
		limit := s.limitWithReserve(to.Producers(), p.partitionLimit(s), now())

		// Subtracting the client's own producers admits it only while the partition has more free
		// slots than that.
		o.MaxProducers = max(limit-owned, 1) // 0 would select the default limit
		staged, err = to.Stage(m.Batches, o)
		if staged.NewProducer {
			s.reserveUsed++
		}
	}

	if err == partition.ErrTooManyProducers && m.Admin && s.hasAdminReserve(p.partitionLimit(s), now()) {
		o.MaxProducers = partition.MaxProducers
		staged, err = to.Stage(m.Batches, o)
		if staged.NewProducer {
			s.adminReserveUsed++
		}
	}

	// The zero client represents the node.
	if staged.NewProducer && to.Producers() >= minProducersForOwners && m.From != (authz.Client{}) {
		s.setOwner(batch.Batch(m.Batches).ProducerID(), ownerOf(m.From))
	}
	return staged, err
}

// producerUsage is one replica's usage of the ProducerLimiter.
type producerUsage struct {
	topic   string
	topicID fairshare.Tenant // key in ProducerLimiter.byTopic
	counted int              // contribution to ProducerLimiter.count; written with its mutex held
	// reserveUsed counts the producers admitted from the reserve since windowStart. It matters if
	// the partition filled up while the limit was higher.
	reserveUsed      int
	adminReserveUsed int   // like reserveUsed, for the administrators' reserve
	windowStart      int64 // Unix milliseconds

	owners  map[int64]fairshare.ID // by ID, for the producers that this replica admitted as leader
	byOwner fairshare.Usage        // number of entries in owners
}

func newProducerUsage(topic string) producerUsage {
	return producerUsage{topic: topic, topicID: fairshare.Tenant{ID: fairshare.IDOf(topic)}}
}

// setOwner attributes a producer to owner, unless it already has one.
func (u *producerUsage) setOwner(producerID int64, owner fairshare.Tenant) {
	if u.owners == nil {
		u.owners = make(map[int64]fairshare.ID)
	}
	if _, ok := u.owners[producerID]; !ok {
		u.owners[producerID] = owner.ID
		u.byOwner.Add(owner, 1)
	}
}

// pruneOwners deletes the owners of producers that expired or were never committed.
func (u *producerUsage) pruneOwners(p *partition.Partition) {
	for id, owner := range u.owners {
		if !p.HasProducer(id) {
			delete(u.owners, id)
			u.byOwner.Add(fairshare.Tenant{ID: owner}, -1)
		}
	}
}

// limitWithReserve returns the limit for a client without producers, given the partition's
// producer count. Even a partition over its limit admits some producers in each reserve interval.
func (u *producerUsage) limitWithReserve(count, limit int, now int64) int {
	u.advanceWindow(now)
	if count > limit {
		unusedReserve := limit/reserveDivisor - u.reserveUsed
		limit = max(count+unusedReserve, limit)
	}
	return min(limit, maxUserProducers)
}

// hasAdminReserve reports whether an administrator may add a producer to a full partition.
func (u *producerUsage) hasAdminReserve(limit int, now int64) bool {
	u.advanceWindow(now)
	return u.adminReserveUsed < limit/adminReserveDivisor
}

// advanceWindow replenishes the reserves after each reserve interval.
func (u *producerUsage) advanceWindow(now int64) {
	// A large step back of the clock also starts an interval. Otherwise, the reserves would not be
	// replenished until the clock had caught up.
	if elapsed := now - u.windowStart; elapsed <= -reserveIntervalMillis || elapsed >= reserveIntervalMillis {
		u.reserveUsed = 0
		u.adminReserveUsed = 0
		u.windowStart = now
	}
}

// updateCount sets a replica's producer count and adjusts the node total.
func (p *ProducerLimiter) updateCount(s *producerUsage, count int) {
	if p == nil || s.counted == count {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	p.byTopic.Add(s.topicID, int64(count-s.counted))
	p.count.Store(p.byTopic.Total())
	s.counted = count

	if count == 0 {
		delete(p.replicas, s)
	} else {
		p.replicas[s] = struct{}{}
	}
}
