package archiver

import (
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/ratelimit"
)

// busyDelay is the polling interval while the next partition is held by another worker.
const busyDelay = 10 * time.Millisecond

// uploadPacer applies the node's upload rate limit without blocking, so that retention continues
// while uploads are delayed. It admits the delayed partitions in FIFO order. The caller must hold
// Archiver.mu.
type uploadPacer struct {
	limiter ratelimit.Limiter
	waiting []*ledPartition
}

// reserve reports whether p may start an upload, and if so, deducts its size. Otherwise, p waits
// until it is admitted or removed.
func (u *uploadPacer) reserve(p *ledPartition, bytes int, now time.Time) bool {
	if u.limiter.Delay(now) == 0 && (len(u.waiting) == 0 || u.waiting[0] == p) {
		u.remove(p)
		u.limiter.Reserve(now, bytes)
		return true
	}
	if !p.throttled {
		p.throttled, u.waiting = true, append(u.waiting, p)
	}
	return false
}

func (u *uploadPacer) remove(p *ledPartition) {
	if p.throttled {
		i := slices.Index(u.waiting, p)
		p.throttled, u.waiting = false, slices.Delete(u.waiting, i, i+1)
	}
}

// next returns the waiting partition that reserve would admit, or else the time after which to call
// it again. Both results are zero if no partition is waiting.
func (u *uploadPacer) next(now time.Time) (*ledPartition, time.Duration) {
	if len(u.waiting) == 0 {
		return nil, 0
	}
	if delay := u.limiter.Delay(now); delay > 0 {
		return nil, delay
	}
	if u.waiting[0].queued {
		return nil, busyDelay
	}
	return u.waiting[0], 0
}
