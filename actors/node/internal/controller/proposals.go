package controller

import "sync"

// proposalBudget limits the memory of commands pending in the local metadata replica. A command
// stays pending after its client times out, so without a limit commands would accumulate while the
// disk is stalled.
type proposalBudget struct {
	mu       sync.Mutex
	bytes    int64
	maxBytes int64
}

// proposalOverheadBytes is the memory charged per command in addition to its encoded size.
const proposalOverheadBytes = 1 << 10

// tryAcquire reserves memory for a command of size bytes and reports whether it fit. A command of
// any size fits if no other is pending.
func (p *proposalBudget) tryAcquire(size int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := int64(size) + proposalOverheadBytes
	if p.bytes > 0 && p.bytes+n > p.maxBytes {
		return false
	}
	p.bytes += n
	return true
}

// release returns the memory reserved for a completed command.
func (p *proposalBudget) release(size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bytes -= int64(size) + proposalOverheadBytes
}
