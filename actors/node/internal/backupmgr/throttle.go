package backupmgr

import (
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/nodectx"
)

// unlimitedRate is the rate in bytes per second at or above which uploads are not throttled.
const unlimitedRate = 1 << 40

// uploadThrottle limits a node's upload rate. It is safe for concurrent use, and the zero value is
// ready.
type uploadThrottle struct {
	mu      sync.Mutex
	limiter nodectx.RateLimiter
}

// reserve charges an upload and returns the time to wait before starting it.
func (t *uploadThrottle) reserve(now time.Time, bytes int, bytesPerSecond int64) time.Duration {
	if bytesPerSecond >= unlimitedRate {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limiter.BytesPerSecond = bytesPerSecond
	delay := t.limiter.Delay(now)
	t.limiter.Consume(bytes)
	return delay
}
