package authn

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/troupe-mq/troupe/actors/security/preauth"
)

// Guesses at passwords are bounded twice. Who has failed attemptsAtOnce times as one user from one
// address may fail attemptsPerSecond times a second from then on: others behind that address, which
// may be a whole network's, notice nothing. All users of an address together have a wider bound,
// for those who guess at many; it does not hold for who has logged in from there before. Logins
// that succeed count for nothing.
const (
	attemptsAtOnce    = 100
	attemptsPerSecond = 10

	addressAtOnce    = 1000
	addressPerSecond = 50
)

// mostRemembered bounds what is kept of those who failed, and usersPerAddress what one address can
// take of it: users are told apart by as many numbers, which nobody can foresee.
const (
	mostRemembered  = 1 << 16
	usersPerAddress = 256
)

// attempts are the logins that failed, by who tried, and who has succeeded.
type attempts struct {
	mu   sync.Mutex
	by   map[origin]*bucket
	seed maphash.Seed // set with by
}

// origin is where an attempt came from.
type origin struct {
	network netip.Prefix // that counts as one address
	user    uint16       // 1 to usersPerAddress; 0 is all of the address
}

// bucket limits the failed logins of one origin. Each failure consumes a token.
type bucket struct {
	limiter *rate.Limiter
	known   bool // the origin has logged in successfully
}

// hasToken reports whether another failure is within the limit. A nil bucket is full.
func (b *bucket) hasToken(now time.Time) bool { return b == nil || b.limiter.TokensAt(now) >= 1 }

// origins are those that an attempt counts for. The caller holds mu.
func (a *attempts) origins(from netip.Addr, user string) [2]origin {
	if a.by == nil {
		a.by, a.seed = make(map[origin]*bucket), maphash.MakeSeed()
	}
	n := preauth.Network(from)
	return [2]origin{{n, 0}, {n, uint16(maphash.String(a.seed, user)%usersPerAddress) + 1}}
}

// may reports whether an attempt is to be looked at. As many as are looked at at once, one for each
// processor or so, may go beyond the bound together; they are paid for with time.
func (a *attempts) may(from netip.Addr, user string, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	origins := a.origins(from, user)
	all, own := a.by[origins[0]], a.by[origins[1]]
	return own.hasToken(now) && (own != nil && own.known || all.hasToken(now))
}

// succeeded notes a login.
func (a *attempts) succeeded(from netip.Addr, user string, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.bucketLocked(a.origins(from, user)[1], now).known = true
}

// failed notes an attempt that was looked at and failed.
func (a *attempts) failed(from netip.Addr, user string, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, o := range a.origins(from, user) {
		// Unlike AllowN, ReserveN also charges concurrent failures that exceed the burst.
		a.bucketLocked(o, now).limiter.ReserveN(now, 1)
	}
}

// bucketLocked returns the bucket for o, creating it if necessary. The caller must hold a.mu.
func (a *attempts) bucketLocked(o origin, now time.Time) *bucket {
	if b := a.by[o]; b != nil {
		return b
	}
	if len(a.by) >= mostRemembered {
		a.forget(now)
	}
	limit, burst := rate.Limit(attemptsPerSecond), attemptsAtOnce
	if o.user == 0 {
		limit, burst = addressPerSecond, addressAtOnce
	}
	a.by[o] = &bucket{limiter: rate.NewLimiter(limit, burst)}
	return a.by[o]
}

// forget makes room: first go those that have nothing left, then any.
func (a *attempts) forget(now time.Time) {
	for o, b := range a.by {
		if !b.known && b.limiter.TokensAt(now) >= float64(b.limiter.Burst()) {
			delete(a.by, o)
		}
	}
	for o := range a.by {
		if len(a.by) < mostRemembered*3/4 { // not each time anew
			return
		}
		delete(a.by, o)
	}
}
