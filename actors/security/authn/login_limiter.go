package authn

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/security/preauth"
)

// Failed logins have two rate limits. The first applies per user and address, so that other users
// at a shared address are unaffected. The second is higher and applies per address, against attacks
// on many users. It exempts users who have logged in from that address before. Successful logins
// are not charged.
const (
	userFailureBurst      = 100
	userFailuresPerSecond = 10

	addressFailureBurst      = 1000
	addressFailuresPerSecond = 50
)

// An attempt above a limit waits, so that clients with an outdated password delay the correct password but do not
// lock it out. The wait precedes verification, so an attacker gains nothing by disconnecting early.
const (
	maxLoginDelay     = 20 * time.Second // below the login timeout and the default request timeout of clients
	loginPollInterval = time.Second / userFailuresPerSecond
)

// maxBuckets limits the limiter's memory. usersPerAddress limits one address's share of it: user
// names are hashed into that many buckets with a secret seed.
const (
	maxBuckets      = 1 << 16
	usersPerAddress = 256
)

// loginLimiter rate-limits failed logins by address and user.
type loginLimiter struct {
	runtime  actors.Runtime
	maxDelay time.Duration // maximum wait of an attempt

	mu      sync.Mutex
	buckets map[origin]*bucket
	seed    maphash.Seed // initialized with buckets
}

// origin identifies a rate limit bucket.
type origin struct {
	network netip.Prefix // prefix treated as a single address
	user    uint16       // user hash from 1 to usersPerAddress; 0 for the entire address
}

// bucket limits the failed logins of one origin. Each failure consumes a token.
type bucket struct {
	limiter      *rate.Limiter
	hasSucceeded bool          // the origin has logged in successfully
	lastDelayed  chan struct{} // closed when the latest delayed attempt ends; nil afterward
}

// hasToken reports whether another failure is within the limit. A nil bucket is full.
func (b *bucket) hasToken(now time.Time) bool { return b == nil || b.limiter.TokensAt(now) >= 1 }

// attemptOrigins identifies the two buckets that limit an attempt.
type attemptOrigins struct{ byAddress, byUser origin }

// origins returns the address and user keys of an attempt. The caller must hold l.mu.
func (l *loginLimiter) origins(from netip.Addr, user string) attemptOrigins {
	if l.buckets == nil {
		l.buckets = make(map[origin]*bucket)
		l.seed = maphash.MakeSeed()
	}

	network := preauth.SourcePrefix(from)
	userHash := uint16(maphash.String(l.seed, user)%usersPerAddress) + 1
	return attemptOrigins{byAddress: origin{network: network}, byUser: origin{network: network, user: userHash}}
}

// allowAttempt reports whether a login may be verified. Concurrent attempts, roughly one per CPU,
// can together exceed the limit, which extends the subsequent delay.
func (l *loginLimiter) allowAttempt(from netip.Addr, user string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	origins := l.origins(from, user)
	addressBucket, userBucket := l.buckets[origins.byAddress], l.buckets[origins.byUser]
	hasLoggedIn := userBucket != nil && userBucket.hasSucceeded
	return userBucket.hasToken(now) && (hasLoggedIn || addressBucket.hasToken(now))
}

// loginAttempt is a password or SCRAM proof that awaits verification.
type loginAttempt struct {
	from      netip.Addr
	user      string
	needsSlot bool // verification hashes a password; see passwordCheckSlots
	now       func() time.Time
	cancel    <-chan struct{}

	isDisconnected func() bool // optional; see Session.SetDisconnectProbe
}

// admit waits until the attempt may be verified. The caller must record the outcome and then call release. Delayed
// attempts of one user and address are admitted in arrival order.
func (l *loginLimiter) admit(a loginAttempt) (release func(), err error) {
	// If attempts are already waiting, this one must not take the next token ahead of them.
	if !l.hasDelayedAttempts(a) {
		if release, err = l.tryAdmit(a); err != errTooManyFailures {
			return release, err
		}
	}

	previous, dequeue := l.enqueue(a)
	releaseSlot, err := l.awaitToken(a, previous)
	if err != nil {
		dequeue()
		return nil, err
	}

	return func() { releaseSlot(); dequeue() }, nil
}

func (l *loginLimiter) hasDelayedAttempts(a loginAttempt) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	origins := l.origins(a.from, a.user)
	b := l.buckets[origins.byUser]
	return b != nil && b.lastDelayed != nil
}

// enqueue appends a delayed attempt. previous is closed when the preceding attempt ends, and is nil if none exists.
func (l *loginLimiter) enqueue(a loginAttempt) (previous <-chan struct{}, dequeue func()) {
	l.mu.Lock()
	defer l.mu.Unlock()

	origins := l.origins(a.from, a.user)
	b := l.bucketLocked(origins.byUser, a.now())
	done := make(chan struct{})
	previous = b.lastDelayed
	b.lastDelayed = done

	return previous, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		close(done)
		if b.lastDelayed == done {
			b.lastDelayed = nil
		}
	}
}

// awaitToken waits for the previous attempt, then repeats tryAdmit. It holds no password check slot while it waits.
func (l *loginLimiter) awaitToken(a loginAttempt, previous <-chan struct{}) (release func(), err error) {
	start := a.now()
	if previous != nil && l.runtime.Wait(l.maxDelay, a.cancel, previous) == 0 {
		return nil, errClientDisconnected
	}

	for waited := max(a.now().Sub(start), 0); waited < l.maxDelay; waited += loginPollInterval {
		if a.isDisconnected != nil && a.isDisconnected() {
			return nil, errClientDisconnected
		}
		if release, err = l.tryAdmit(a); err != errTooManyFailures {
			return release, err
		}
		if l.runtime.Wait(loginPollInterval, a.cancel) == 0 {
			return nil, errClientDisconnected
		}
	}

	return nil, errTooManyFailures
}

// tryAdmit is like admit, but returns errTooManyFailures instead of waiting for the rate limits.
func (l *loginLimiter) tryAdmit(a loginAttempt) (release func(), err error) {
	release = func() {}
	if a.needsSlot {
		if !passwordCheckSlots.Acquire(a.from, a.cancel) {
			return nil, errClientDisconnected
		}
		release = passwordCheckSlots.Release
	}

	// The limits are checked while holding the slot; see passwordCheckSlots.
	if !l.allowAttempt(a.from, a.user, a.now()) {
		release()
		return nil, errTooManyFailures
	}
	return release, nil
}

// recordSuccess exempts the user from the per-address limit.
func (l *loginLimiter) recordSuccess(from netip.Addr, user string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	origins := l.origins(from, user)
	l.bucketLocked(origins.byUser, now).hasSucceeded = true
}

// recordFailure charges a failed login to its address and user buckets.
func (l *loginLimiter) recordFailure(from netip.Addr, user string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	origins := l.origins(from, user)
	for _, o := range [...]origin{origins.byAddress, origins.byUser} {
		// Unlike AllowN, ReserveN also charges concurrent failures that exceed the burst.
		l.bucketLocked(o, now).limiter.ReserveN(now, 1)
	}
}

// bucketLocked returns the bucket for o, creating it if necessary. The caller must hold l.mu.
func (l *loginLimiter) bucketLocked(o origin, now time.Time) *bucket {
	if b := l.buckets[o]; b != nil {
		return b
	}

	if len(l.buckets) >= maxBuckets {
		l.evictBuckets(now)
	}

	limit, burst := rate.Limit(userFailuresPerSecond), userFailureBurst
	if o.user == 0 {
		limit, burst = addressFailuresPerSecond, addressFailureBurst
	}
	l.buckets[o] = &bucket{limiter: rate.NewLimiter(limit, burst)}
	return l.buckets[o]
}

// evictBuckets deletes full buckets without a successful login, then arbitrary buckets if
// necessary.
func (l *loginLimiter) evictBuckets(now time.Time) {
	for o, b := range l.buckets {
		if !b.hasSucceeded && b.limiter.TokensAt(now) >= float64(b.limiter.Burst()) {
			delete(l.buckets, o)
		}
	}

	for o := range l.buckets {
		if len(l.buckets) < maxBuckets*3/4 { // leave headroom to amortize the scan
			return
		}
		delete(l.buckets, o)
	}
}
