package replica

import (
	"slices"
	"sync/atomic"
)

// tailExpiryIntervals is the number of heartbeat intervals between expirations of the tail cache.
// An entry survives one expiration, so it outlasts the default wait of a fetch. Slower consumers
// read from the store.
const tailExpiryIntervals = 2

// expireTail requests that the actor evict the old entries of its tail cache. It does not end the
// idle state.
type expireTail struct{}

// tailExpiry schedules expireTail messages while a replica caches records.
type tailExpiry struct {
	hasEntries atomic.Bool
	intervals  uint8 // since the last message; owned by AdvanceTicks
}

// advance accounts for one heartbeat interval and reports whether an expiration is due.
func (e *tailExpiry) advance() bool {
	if !e.hasEntries.Load() {
		return false
	}

	e.intervals = (e.intervals + 1) % tailExpiryIntervals
	return e.intervals == 0
}

// handleTailExpiry handles the expireTail messages of a batch and returns the other messages. It
// must run first, while the published view matches the cache.
func (a *Actor) handleTailExpiry(messages []any) []any {
	rest := slices.DeleteFunc(messages, func(m any) bool { return m == expireTail{} })
	if len(rest) == len(messages) || a.fatalErr != nil || a.replica.Restoring() {
		return rest
	}

	view := *a.ref.View()
	a.handler.expireTail(&view)

	// The actor's own copy of the view would keep the evicted entries in memory. The waiting
	// fetches are not woken, because no offset has changed.
	a.nextView.DropTail()
	a.ref.setView(&view)
	a.publishStatus()
	return rest
}

func (p *partitionHandler) expireTail(v *View) {
	p.tail.Expire()
	v.SetCaches(&p.tail, &v.publisher.logs)
}

// expireTail implements requestHandler. The metadata replica has no tail cache.
func (*metadataHandler) expireTail(*View) {}
