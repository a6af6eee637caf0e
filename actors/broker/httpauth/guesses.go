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

// Who has borne a wrong token guessesAtOnce times may try guessesPerSecond times a second from then
// on. mostGuessers bounds how many are remembered.
const (
	guessesPerSecond = 10
	guessesAtOnce    = 50
	mostGuessers     = 1 << 16
)

// guesses are the wrong tokens that came, by where from. Safe for any goroutine.
type guesses struct {
	mu sync.Mutex
	by map[guesser]*rate.Limiter
}

// guesser is who counts as one.
type guesser struct {
	network netip.Prefix // the zero Prefix for this machine, which has many addresses
	// All who come by a proxy on this machine are one, apart from the machine itself: where they are
	// said to come from, they may have said themselves.
	proxied bool
}

func guesserOf(r *http.Request) guesser {
	if here(r) {
		return guesser{proxied: Forwarded(r)}
	}
	return guesser{network: preauth.Network(remoteOf(r))}
}

// try reports whether the sender of a request may learn if its token is right, and counts one that
// is not. That is one step, so that many requests at once get no more tries.
func (g *guesses) try(r *http.Request, now time.Time, right bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	who := guesserOf(r)
	left := g.by[who]
	switch {
	case left != nil && left.TokensAt(now) < 1:
		return false
	case right:
		return true
	case left == nil:
		g.makeRoom(now)
		left = rate.NewLimiter(guessesPerSecond, guessesAtOnce)
		g.by[who] = left
	}
	return left.AllowN(now, 1)
}

// makeRoom has room for one more: first go those whose guesses count no longer, then any. The
// caller holds mu.
func (g *guesses) makeRoom(now time.Time) {
	if g.by == nil {
		g.by = map[guesser]*rate.Limiter{}
	}
	if len(g.by) < mostGuessers {
		return
	}
	maps.DeleteFunc(g.by, func(_ guesser, left *rate.Limiter) bool { return left.TokensAt(now) >= guessesAtOnce })
	// a quarter, so that it is not done each time anew
	maps.DeleteFunc(g.by, func(guesser, *rate.Limiter) bool { return len(g.by) > mostGuessers*3/4 })
}
