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
	// window is for how long a client may save up what it does not use: Kafka's eleven samples of a
	// second, of which the last one is not over.
	window = 10 * time.Second
	// mostMeters is for how many entities use is counted, by kind. Those beyond it share the
	// meter of their crowd, so that nobody is free of a quota by always taking another name; and
	// beyond as many again all crowds share one.
	mostMeters = 10_000
)

// longest is for how long a client is silenced at once. What it owes beyond that stays. Every
// request counts as work, heartbeats too: members of groups that are silent for longer than their
// session's time-out are thrown out, so that silence is as short as Kafka's.
var longest = [kinds]time.Duration{
	Produced: time.Minute, Fetched: time.Minute, Worked: time.Second, Mutated: time.Minute, Connected: time.Minute,
}

// Keeper knows what clients have used. Safe for any goroutine. Clocks are the caller's.
type Keeper struct {
	kinds [kinds]meters
}

// meters are those of a kind.
type meters struct {
	mu    sync.Mutex
	of    map[metadata.QuotaEntity]*meter
	swept time.Time // when it was looked for those that show nothing
}

// meter is what an entity has used. It runs full with use and empties at the rate of the quota; as
// far as it is over what can be saved up, the entity owes.
type meter struct {
	level float64   // 0 or more
	at    time.Time // when it was that
	rate  float64   // of the quota at the time, larger than 0

	used      float64 // ever
	throttled time.Duration

	silence time.Duration // that it was told last
	until   time.Time     // when that is over
}

// NewKeeper makes a Keeper of clients that have used nothing.
func NewKeeper() *Keeper { return new(Keeper) }

// Charge counts what a client has used, and returns for how long it is to be silent.
func (k *Keeper) Charge(q *metadata.Quotas, now time.Time, c Client, what Kind, amount float64) time.Duration {
	rate, shared, limited := c.limit(q, what)
	if !limited {
		return 0
	}
	wait, _ := k.charge(c, shared, now, what, rate, amount, false)
	return wait
}

// Take is Charge for what can be refused: nothing is counted if the client has used too much
// already. It returns for how long it is to be silent then, else 0.
func (k *Keeper) Take(q *metadata.Quotas, now time.Time, c Client, what Kind, amount float64) time.Duration {
	rate, shared, limited := c.limit(q, what)
	if !limited {
		return 0
	}
	if wait, taken := k.charge(c, shared, now, what, rate, amount, true); !taken {
		return wait
	}
	return 0
}

// Overdrawn reports whether a client owes more than its longest silence pays for. Silence has not
// held it back then: it is kept by a connection, and the client may have opened others.
func (k *Keeper) Overdrawn(q *metadata.Quotas, now time.Time, c Client, what Kind) bool {
	return k.Charge(q, now, c, what, 0) >= longest[what]
}

// AtOnce returns how much of want a client may have with one request: what it can save up, and 1
// at least. More would have it silent for longer than its requests wait for answers.
func AtOnce(q *metadata.Quotas, c Client, what Kind, want int) int {
	rate, _, limited := c.limit(q, what)
	if most := max(rate*window.Seconds(), 1); limited && most < float64(want) {
		return int(most)
	}
	return want
}

// Admit reports whether an address may open another connection.
func (k *Keeper) Admit(q *metadata.Quotas, now time.Time, from netip.Addr) bool {
	rate, shared, limited := limitOf(q, from)
	if !limited {
		return true
	}
	_, taken := k.charge(Client{From: from}, shared, now, Connected, rate, 1, true)
	return taken
}

func (k *Keeper) charge(c Client, of metadata.QuotaEntity, now time.Time, what Kind, rate, amount float64, refuse bool) (wait time.Duration, taken bool) {
	all := &k.kinds[what]
	all.mu.Lock()
	defer all.mu.Unlock()
	m := all.of[of]
	own := m != nil // or it may be that of a crowd, whose clients have different quotas
	if !own {
		m = all.add(c, of, now)
	}
	m.drain(now)
	if own && rate < m.rate {
		m.level *= rate / m.rate // what was allowed when it was used does not become a debt
	}
	m.rate = rate
	if wait = m.owes(longest[what]); refuse && wait > 0 {
		m.throttled += wait
		m.silenced(now, wait)
		return wait, false
	}
	m.level += amount
	m.used += amount
	if wait = m.owes(longest[what]); amount > 0 {
		m.throttled += wait
	}
	m.silenced(now, wait)
	return wait, true
}

// add finds room for a meter, if need be in place of those that show nothing, which it looks for
// once a second at most.
func (all *meters) add(c Client, of metadata.QuotaEntity, now time.Time) *meter {
	if all.of == nil {
		all.of = make(map[metadata.QuotaEntity]*meter)
	}
	if len(all.of) >= mostMeters && now.Sub(all.swept) >= time.Second {
		all.swept = now
		maps.DeleteFunc(all.of, func(_ metadata.QuotaEntity, m *meter) bool {
			m.drain(now)
			return m.level == 0
		})
	}
	if len(all.of) >= mostMeters {
		of = c.crowd()
	}
	if all.of[of] == nil && len(all.of) >= 2*mostMeters {
		of = metadata.QuotaEntity{User: metadata.DefaultEntity}
	}
	if all.of[of] == nil {
		all.of[of] = &meter{at: now}
	}
	return all.of[of]
}

func (m *meter) drain(now time.Time) {
	if passed := now.Sub(m.at); passed > 0 {
		m.level, m.at = max(0, m.level-m.rate*passed.Seconds()), now
	}
}

// owes returns how long it takes until the entity has used no more than it may, up to a bound.
func (m *meter) owes(most time.Duration) time.Duration {
	over := m.level/m.rate - window.Seconds()
	return time.Duration(min(max(0, over), most.Seconds()) * float64(time.Second))
}

// Use is what an entity has used of a quota, for observers.
type Use struct {
	Kind      Kind
	Entity    metadata.QuotaEntity
	Used      float64 // ever, in the unit of the kind times seconds
	Limit     float64 // a second
	Throttled time.Duration
}

// Most returns the uses of those who were throttled longest, at most n of each kind.
func (k *Keeper) Most(n int) (all []Use) {
	for what := range kinds {
		var some []Use
		k.kinds[what].mu.Lock()
		for e, m := range k.kinds[what].of {
			some = append(some, Use{what, e, m.used, m.rate, m.throttled})
		}
		k.kinds[what].mu.Unlock()
		slices.SortFunc(some, func(a, b Use) int {
			return cmp.Or(cmp.Compare(b.Throttled, a.Throttled), cmp.Compare(b.Used/b.Limit, a.Used/a.Limit), cmp.Compare(a.Entity.User+"/"+a.Entity.ClientID+"/"+a.Entity.IP, b.Entity.User+"/"+b.Entity.ClientID+"/"+b.Entity.IP))
		})
		all = append(all, some[:min(n, len(some))]...)
	}
	return all
}
