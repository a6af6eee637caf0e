package metaclient

import (
	"sync"

	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// proposalBudget limits the memory of commands pending in the local metadata replica. A command
// stays pending after its client times out, so without a limit commands would accumulate while the
// disk is stalled.
type proposalBudget struct {
	mu       sync.Mutex
	usage    fairshare.Usage
	maxBytes int64
}

// proposalOverheadBytes is the memory charged per command in addition to its encoded size.
const proposalOverheadBytes = 1 << 10

// tryAcquire reserves memory for t's command of size bytes and reports whether it fit. A command of
// any size fits if t has no other pending command and is below its limit.
func (p *proposalBudget) tryAcquire(t fairshare.Tenant, size int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	n := int64(size) + proposalOverheadBytes
	load := p.usage.Load(t, p.maxBytes)
	fits := load <= 0 || load+n <= p.maxBytes
	mayExceed := p.usage.Used(t) <= 0 && load < p.maxBytes
	if !fits && !mayExceed {
		return false
	}

	p.usage.Add(t, n)
	return true
}

// release returns the memory reserved for a completed command.
func (p *proposalBudget) release(t fairshare.Tenant, size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.usage.Add(t, -int64(size)-proposalOverheadBytes)
}
