package authn

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"time"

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
	by   map[origin]bucket
	seed maphash.Seed // set with by
}

// origin is where an attempt came from.
type origin struct {
	network netip.Prefix // that counts as one address
	user    uint16       // 1 to usersPerAddress; 0 is all of the address
}

// bucket is how often an origin has failed, as of a moment; it flows off with time.
type bucket struct {
	failed float64
	at     time.Time
	known  bool // it has logged in
}

func (o origin) perSecond() float64 {
	if o.user == 0 {
		return addressPerSecond
	}
	return attemptsPerSecond
}

func (o origin) atOnce() float64 {
	if o.user == 0 {
		return addressAtOnce
	}
	return attemptsAtOnce
}

// failures is how much of an origin's failures is left.
func (a *attempts) failures(o origin, now time.Time) float64 {
	b := a.by[o]
	return max(b.failed-now.Sub(b.at).Seconds()*o.perSecond(), 0)
}

// origins are those that an attempt counts for. The caller holds mu.
func (a *attempts) origins(from netip.Addr, user string) [2]origin {
	if a.by == nil {
		a.by, a.seed = make(map[origin]bucket), maphash.MakeSeed()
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
	all, own := origins[0], origins[1]
	return a.failures(own, now) <= own.atOnce()-1 && (a.by[own].known || a.failures(all, now) <= all.atOnce()-1)
}

// succeeded notes a login.
func (a *attempts) succeeded(from netip.Addr, user string, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	own := a.origins(from, user)[1]
	if !a.by[own].known {
		a.set(own, bucket{a.failures(own, now), now, true}, now)
	}
}

// failed notes an attempt that was looked at and failed.
func (a *attempts) failed(from netip.Addr, user string, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, o := range a.origins(from, user) {
		a.set(o, bucket{a.failures(o, now) + 1, now, a.by[o].known}, now)
	}
}

// set notes what an origin has failed. The caller holds mu.
func (a *attempts) set(o origin, b bucket, now time.Time) {
	if _, there := a.by[o]; !there && len(a.by) >= mostRemembered {
		a.forget(now)
	}
	a.by[o] = b
}

// forget makes room: first go those that have nothing left, then any.
func (a *attempts) forget(now time.Time) {
	for o, b := range a.by {
		if a.failures(o, now) == 0 && !b.known {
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
