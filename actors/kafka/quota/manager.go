package quota

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	// burstWindow is the period for which unused quota accumulates. It matches Kafka's eleven
	// one-second samples, the last of which is incomplete.
	burstWindow = 10 * time.Second
	// maxMeters is the number of individually metered entities per kind. Further clients share the
	// meter of their overflowEntity, so changing names cannot evade a quota. Beyond twice this
	// number, all share one meter.
	maxMeters = 10_000
)

// maxThrottleTime caps a single throttle by kind. Excess usage carries over. The request time cap
// is as short as Kafka's because it also delays heartbeats, and longer delays would expire group
// sessions.
var maxThrottleTime = [numKinds]time.Duration{
	ProduceBytes:        time.Minute,
	FetchBytes:          time.Minute,
	RequestTime:         time.Second,
	ControllerMutations: time.Minute,
	Connections:         time.Minute,
}

// Manager tracks quota usage. It is safe for concurrent use, and callers supply the current time.
type Manager struct {
	kinds [numKinds]meterSet
}

// meterSet holds the meters of one quota kind.
type meterSet struct {
	mu           sync.Mutex
	byEntity     map[metadata.QuotaEntity]*meter
	lastEviction time.Time // time of the last scan for empty meters
}

// meter is a leaky bucket that fills with usage and drains at the quota rate. The entity is
// throttled while the level exceeds the burst allowance.
type meter struct {
	level   float64   // never negative
	updated time.Time // time at which level was computed
	rate    float64   // quota at the last charge; positive

	used      float64 // cumulative usage
	throttled time.Duration

	lastThrottle   time.Duration // most recent throttle time
	throttledUntil time.Time     // end of that throttle
}

// NewManager returns a Manager with no recorded usage.
func NewManager() *Manager { return new(Manager) }

// Charge records usage and returns the client's throttle time.
func (mgr *Manager) Charge(q *metadata.Quotas, now time.Time, c Client, kind Kind, amount float64) time.Duration {
	rate, shared, limited := c.limit(q, kind)
	if !limited {
		return 0
	}
	wait, _ := mgr.charge(c, shared, now, kind, rate, amount, false)
	return wait
}

// TryCharge records usage and returns 0, unless the client is already over quota. In that case it
// records no usage and returns the throttle time.
func (mgr *Manager) TryCharge(q *metadata.Quotas, now time.Time, c Client, kind Kind, amount float64) time.Duration {
	rate, shared, limited := c.limit(q, kind)
	if !limited {
		return 0
	}
	if wait, charged := mgr.charge(c, shared, now, kind, rate, amount, true); !charged {
		return wait
	}
	return 0
}

// ExceedsMaxThrottle reports whether the client's excess usage has reached the maximum throttle
// time. Throttling is per connection, so a client can get there by opening more connections.
func (mgr *Manager) ExceedsMaxThrottle(q *metadata.Quotas, now time.Time, c Client, kind Kind) bool {
	return mgr.Charge(q, now, c, kind, 0) >= maxThrottleTime[kind]
}

// LimitToBurst caps want at the client's burst allowance, which is at least 1. A larger amount
// would throttle the client beyond its request timeout.
func LimitToBurst(q *metadata.Quotas, c Client, kind Kind, want int) int {
	rate, _, limited := c.limit(q, kind)
	burst := max(rate*burstWindow.Seconds(), 1)
	if limited && burst < float64(want) {
		return int(burst)
	}
	return want
}

// AllowConnection reports whether an address is within its connection rate quota, and charges one
// connection if so.
func (mgr *Manager) AllowConnection(q *metadata.Quotas, now time.Time, from netip.Addr) bool {
	rate, shared, limited := connectionLimit(q, from)
	if !limited {
		return true
	}
	_, charged := mgr.charge(Client{From: from}, shared, now, Connections, rate, 1, true)
	return charged
}

func (mgr *Manager) charge(
	c Client, entity metadata.QuotaEntity, now time.Time, kind Kind, rate, amount float64, rejectIfOverQuota bool,
) (wait time.Duration, charged bool) {
	meters := &mgr.kinds[kind]
	meters.mu.Lock()
	defer meters.mu.Unlock()

	m := meters.byEntity[entity]
	own := m != nil // otherwise the meter may be shared by clients with different quotas
	if !own {
		m = meters.add(c, entity, now)
	}

	m.drain(now)
	if own && rate < m.rate {
		m.level *= rate / m.rate // lowering a quota must not penalize past usage
	}
	m.rate = rate

	wait = m.throttleTime(maxThrottleTime[kind])
	if rejectIfOverQuota && wait > 0 {
		m.throttled += wait
		m.recordThrottle(now, wait)
		return wait, false
	}

	m.level += amount
	m.used += amount
	wait = m.throttleTime(maxThrottleTime[kind])
	if amount > 0 {
		m.throttled += wait
	}
	m.recordThrottle(now, wait)
	return wait, true
}

// add returns a new meter for entity, or a shared overflow meter if the set is full. It evicts
// empty meters at most once per second.
func (s *meterSet) add(c Client, entity metadata.QuotaEntity, now time.Time) *meter {
	if s.byEntity == nil {
		s.byEntity = make(map[metadata.QuotaEntity]*meter)
	}

	if len(s.byEntity) >= maxMeters && now.Sub(s.lastEviction) >= time.Second {
		s.lastEviction = now
		maps.DeleteFunc(s.byEntity, func(_ metadata.QuotaEntity, m *meter) bool {
			m.drain(now)
			return m.level == 0
		})
	}

	if len(s.byEntity) >= maxMeters {
		entity = c.overflowEntity()
	}
	if s.byEntity[entity] == nil && len(s.byEntity) >= 2*maxMeters {
		entity = metadata.QuotaEntity{User: metadata.DefaultEntity}
	}

	if s.byEntity[entity] == nil {
		s.byEntity[entity] = &meter{updated: now}
	}
	return s.byEntity[entity]
}

func (m *meter) drain(now time.Time) {
	if elapsed := now.Sub(m.updated); elapsed > 0 {
		m.level = max(0, m.level-m.rate*elapsed.Seconds())
		m.updated = now
	}
}

// throttleTime returns the time until usage is within the quota again, capped at maxValue.
func (m *meter) throttleTime(maxValue time.Duration) time.Duration {
	excessSeconds := max(0, m.level/m.rate-burstWindow.Seconds())
	return time.Duration(min(excessSeconds, maxValue.Seconds()) * float64(time.Second))
}

// Usage reports an entity's consumption of one quota.
type Usage struct {
	Kind      Kind
	Entity    metadata.QuotaEntity
	Used      float64 // cumulative, in quota units times seconds
	Limit     float64 // per second
	Throttled time.Duration
}

// TopUsage returns up to n entities per kind, ordered by descending total throttle time.
func (mgr *Manager) TopUsage(n int) (all []Usage) {
	for kind := range numKinds {
		var usages []Usage
		mgr.kinds[kind].mu.Lock()
		for e, m := range mgr.kinds[kind].byEntity {
			usages = append(usages, Usage{Kind: kind, Entity: e, Used: m.used, Limit: m.rate, Throttled: m.throttled})
		}
		mgr.kinds[kind].mu.Unlock()

		slices.SortFunc(usages, func(a, b Usage) int {
			return cmp.Or(cmp.Compare(b.Throttled, a.Throttled), cmp.Compare(b.Used/b.Limit, a.Used/a.Limit),
				cmp.Compare(a.Entity.User+"/"+a.Entity.ClientID+"/"+a.Entity.IP,
					b.Entity.User+"/"+b.Entity.ClientID+"/"+b.Entity.IP))
		})
		all = append(all, usages[:min(n, len(usages))]...)
	}
	return all
}
