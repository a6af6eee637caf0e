package replica

import (
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/partition"
)

// ProducerLimiter counts and limits the idempotent producers tracked by all replicas on a node. It
// is safe for concurrent use. A nil limiter imposes no limit.
type ProducerLimiter struct {
	capacity int64
	count    atomic.Int64

	mu        sync.Mutex            // guards the fields below; locked only for new producers
	lastDecay int64                 // time createdBy was last halved, in Unix milliseconds
	createdBy map[producerOwner]int // exponentially decayed count of new producers
}

// ProducerBytes is the approximate memory used by one producer's state.
const ProducerBytes = 256

// minProducersPerPartition is the limit guaranteed to each partition regardless of node-wide usage.
const minProducersPerPartition = 128

// Producer IDs are free to obtain or forge, so a client that uses a new ID per batch could exhaust
// the limit and block all new producers until its IDs expire. One eighth of the capacity is
// therefore reserved for clients that recently created fewer producers than that.
const (
	reserveDivisor      = 8
	decayIntervalMillis = 5 * 60_000 // usage history must outlive the producers
	maxOwners           = 10_000     // additional owners share one counter
)

// A full partition still admits a further 1/adminReserveDivisor of its limit from administrators in each decay
// interval. Other clients stop at maxUserProducers, so that this reserve fits below the hard limit.
const (
	adminReserveDivisor = 16
	maxUserProducers    = partition.MaxProducers - partition.MaxProducers/adminReserveDivisor
)

// producerOwner identifies a client by principal, or by source network if it is anonymous.
type producerOwner struct {
	principal authz.Principal
	network   netip.Prefix
}

func ownerOf(c authz.Client) producerOwner {
	if c.Principal != authz.Anonymous {
		return producerOwner{principal: c.Principal}
	}
	return producerOwner{c.Principal, preauth.SourcePrefix(c.Host)}
}

// NewProducerLimiter returns a limiter for capacity producers.
func NewProducerLimiter(capacity int64) *ProducerLimiter {
	return &ProducerLimiter{capacity: capacity, createdBy: make(map[producerOwner]int)}
}

// Count returns the number of tracked producers.
func (p *ProducerLimiter) Count() int64 { return p.count.Load() }

// partitionLimit returns the current producer limit for one partition, or 0 for no limit. It is
// based on the node's free capacity, so that a single partition cannot exhaust it.
func (p *ProducerLimiter) partitionLimit() int {
	if p == nil {
		return 0
	}
	return int(min(max(p.capacity-p.count.Load(), minProducersPerPartition), partition.MaxProducers))
}

// unreservedLimit returns the part of the partition limit that is available to all clients.
func (p *ProducerLimiter) unreservedLimit() int {
	limit := p.partitionLimit()
	return limit - limit/reserveDivisor
}

// stageRecords stages a client's records subject to the producer limit. The client's identity
// matters only when the unreserved capacity is exhausted.
func (p *ProducerLimiter) stageRecords(
	to *partition.Partition, m *AppendRequest, o partition.StageOptions, s *producerUsage, now func() int64,
) (partition.Staged, *protocol.Error) {
	o.MaxProducers = p.unreservedLimit()
	at, err := to.Stage(m.Batches, o)
	if err == partition.ErrTooManyProducers && !p.isHeavyCreator(m.From, now()) {
		o.MaxProducers = s.limitWithReserve(to.Producers(), p.partitionLimit(), now())
		if at, err = to.Stage(m.Batches, o); at.NewProducer {
			s.reserveUsed++
		}
	}
	if err == partition.ErrTooManyProducers && m.Admin && s.hasAdminReserve(p.partitionLimit(), now()) {
		o.MaxProducers = partition.MaxProducers
		if at, err = to.Stage(m.Batches, o); at.NewProducer {
			s.adminReserveUsed++
		}
	}
	if at.NewProducer {
		p.recordCreation(m.From, now())
	}
	return at, err
}

// producerUsage is one replica's usage of the ProducerLimiter.
type producerUsage struct {
	counted int // contribution to ProducerLimiter.count
	// reserveUsed counts the producers admitted from the reserve since windowStart. It matters if
	// the partition filled up while the limit was higher.
	reserveUsed      int
	adminReserveUsed int   // like reserveUsed, for the administrators' reserve
	windowStart      int64 // Unix milliseconds
}

// limitWithReserve returns the limit for clients that may use the reserve, given the partition's
// producer count. Even a partition over its limit admits some producers in each decay interval.
func (u *producerUsage) limitWithReserve(count, limit int, now int64) int {
	u.advanceWindow(now)
	if count > limit {
		limit = max(count-u.reserveUsed+limit/reserveDivisor, limit)
	}
	return min(limit, maxUserProducers)
}

// hasAdminReserve reports whether an administrator may add a producer to a full partition.
func (u *producerUsage) hasAdminReserve(limit int, now int64) bool {
	u.advanceWindow(now)
	return u.adminReserveUsed < limit/adminReserveDivisor
}

// advanceWindow replenishes the reserves after each decay interval.
func (u *producerUsage) advanceWindow(now int64) {
	if elapsed := now - u.windowStart; elapsed <= -decayIntervalMillis || elapsed >= decayIntervalMillis {
		u.reserveUsed, u.adminReserveUsed, u.windowStart = 0, 0, now
	}
}

// isHeavyCreator reports whether c recently created producers for at least one eighth of the
// capacity. The zero client, which represents the node, is exempt.
func (p *ProducerLimiter) isHeavyCreator(c authz.Client, now int64) bool {
	if p == nil || c == (authz.Client{}) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return int64(p.createdBy[p.resolveOwnerLocked(c, now)]) >= max(min(p.capacity,
		partition.MaxProducers)/reserveDivisor, 1)
}

// recordCreation attributes a new producer to c.
func (p *ProducerLimiter) recordCreation(c authz.Client, now int64) {
	if p == nil || c == (authz.Client{}) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.createdBy[p.resolveOwnerLocked(c, now)]++
}

// resolveOwnerLocked returns the accounting key for c and decays the counters if due. The caller
// must hold p.mu.
func (p *ProducerLimiter) resolveOwnerLocked(c authz.Client, now int64) producerOwner {
	if elapsed := now - p.lastDecay; elapsed <= -decayIntervalMillis || elapsed >= decayIntervalMillis {
		p.lastDecay = now
		for o, n := range p.createdBy {
			if p.createdBy[o] = n / 2; n < 2 {
				delete(p.createdBy, o)
			}
		}
	}
	o := ownerOf(c)
	if _, ok := p.createdBy[o]; !ok && len(p.createdBy) >= maxOwners {
		return producerOwner{}
	}
	return o
}

// updateCount sets a replica's producer count and adjusts the node total.
func (p *ProducerLimiter) updateCount(s *producerUsage, count int) {
	if p != nil && s.counted != count {
		p.count.Add(int64(count - s.counted))
		s.counted = count
	}
}
