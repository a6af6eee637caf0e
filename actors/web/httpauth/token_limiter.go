package httpauth

import (
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/troupe-mq/troupe/actors/security/preauth"
)

// After failureBurst invalid tokens, a source is limited to failuresPerSecond attempts. At most
// maxTrackedSources sources are tracked.
const (
	failuresPerSecond = 10
	failureBurst      = 50
	maxTrackedSources = 1 << 16
)

// tokenFailureLimiter rate limits invalid tokens by source. It is safe for concurrent use.
type tokenFailureLimiter struct {
	mu       sync.Mutex
	bySource map[sourceKey]*rate.Limiter
}

// sourceKey identifies the clients that share a rate limit.
type sourceKey struct {
	network netip.Prefix // zero for all loopback addresses
	// proxied groups all requests from a local proxy, separately from direct local requests. Their
	// forwarded addresses are ignored because they can be forged.
	proxied bool
}

func sourceKeyOf(r *http.Request) sourceKey {
	if isLoopbackRequest(r) {
		return sourceKey{proxied: IsForwarded(r)}
	}
	return sourceKey{network: preauth.SourcePrefix(remoteAddr(r))}
}

// allowAttempt reports whether r's source is within its limit, and counts the attempt if its token
// is invalid. Both steps are atomic, so concurrent requests gain no extra attempts.
func (l *tokenFailureLimiter) allowAttempt(r *http.Request, now time.Time, valid bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	source := sourceKeyOf(r)
	limiter := l.bySource[source]
	switch {
	case limiter != nil && limiter.TokensAt(now) < 1:
		return false
	case valid:
		return true
	case limiter == nil:
		l.evictIfFull(now)
		limiter = rate.NewLimiter(failuresPerSecond, failureBurst)
		l.bySource[source] = limiter
	}

	return limiter.AllowN(now, 1)
}

// evictIfFull ensures capacity for another source. It evicts fully replenished limiters first, then
// arbitrary limiters. The caller must hold l.mu.
func (l *tokenFailureLimiter) evictIfFull(now time.Time) {
	if l.bySource == nil {
		l.bySource = map[sourceKey]*rate.Limiter{}
	}
	if len(l.bySource) < maxTrackedSources {
		return
	}

	maps.DeleteFunc(l.bySource, func(_ sourceKey, limiter *rate.Limiter) bool {
		return limiter.TokensAt(now) >= failureBurst
	})

	// Free a quarter of the entries to amortize the scan.
	maps.DeleteFunc(l.bySource, func(sourceKey, *rate.Limiter) bool { return len(l.bySource) > maxTrackedSources*3/4 })
}
