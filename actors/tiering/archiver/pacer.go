package archiver

import (
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/ratelimit"
)

// uploadPacer admits uploads in FIFO order at the node's rate limit. A waiting partition occupies
// no job, so that retention continues while uploads are delayed.
type uploadPacer struct {
	limiter ratelimit.Limiter
	waiting []*ledPartition
}

// request sets the size of p's next upload. A waiting partition retains its position, unless the
// size is 0.
func (u *uploadPacer) request(p *ledPartition, bytes int) {
	if p.uploadBytes == 0 && bytes > 0 {
		u.waiting = append(u.waiting, p)
	} else if p.uploadBytes > 0 && bytes == 0 {
		i := slices.Index(u.waiting, p)
		u.waiting = slices.Delete(u.waiting, i, i+1)
	}
	p.uploadBytes = bytes
}

// admit removes the first waiting partition without a running job, and reserves the size of its
// upload. It returns nil if no such partition exists or the limit is exhausted.
func (u *uploadPacer) admit(now time.Time) (p *ledPartition, reserved int) {
	i := slices.IndexFunc(u.waiting, func(p *ledPartition) bool { return !p.running })
	if i < 0 || u.limiter.Delay(now) > 0 {
		return nil, 0
	}

	p = u.waiting[i]
	reserved = p.uploadBytes
	u.request(p, 0)
	u.limiter.Reserve(now, reserved)
	return p, reserved
}
