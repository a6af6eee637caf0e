package txnmgr

import (
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	producerIDBlockSize         = metadata.ProducerIDBlockSize
	producerIDPrefetchThreshold = producerIDBlockSize / 2
	// producerIDFetchTimeout is the timeout for reserving a block.
	producerIDFetchTimeout = 10 * time.Second
)

// producerIDAllocator allocates cluster-unique producer IDs without blocking, by prefetching the
// next block.
type producerIDAllocator struct {
	mgr *Manager

	mu        sync.Mutex
	blocks    []idBlock
	available int
	fetching  chan struct{} // closed when the fetch ends; nil if no fetch is in flight
}

type idBlock struct{ next, end int64 }

// next returns an ID, or false if no ID is available. It starts a fetch when the supply is low.
func (p *producerIDAllocator) next() (int64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.available <= producerIDPrefetchThreshold {
		p.startFetchLocked()
	}
	if p.available == 0 {
		return 0, false
	}

	p.available--
	id := p.blocks[0].next
	p.blocks[0].next++
	if p.blocks[0].next == p.blocks[0].end {
		p.blocks = p.blocks[1:]
	}
	return id, true
}

// startFetchLocked requests a block unless a fetch is in flight. The caller must hold p.mu.
func (p *producerIDAllocator) startFetchLocked() {
	if p.fetching != nil {
		return
	}

	done := make(chan struct{})
	if p.mgr.nodeCtx.StartTask(func() { p.fetchBlock(done) }) {
		p.fetching = done
	}
}

func (p *producerIDAllocator) fetchBlock(done chan struct{}) {
	nodeCtx := p.mgr.nodeCtx
	ctx, cancel := nodeCtx.Timeout(nodeCtx.Context, producerIDFetchTimeout)
	defer cancel()

	// Each block follows a random gap. Otherwise a producer that is redirected from another
	// cluster, or from a copy of this one, could share its ID with a local producer, whose records
	// would be discarded as duplicates.
	result, err := p.mgr.Metadata.Submit(ctx, metadata.ProducerIDBlockCommand(actors.Random()))
	err = metadata.CommandError(result, err)

	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		first := result.FirstProducerID
		p.blocks = append(p.blocks, idBlock{next: first, end: first + producerIDBlockSize})
		p.available += producerIDBlockSize
	} else {
		nodeCtx.Log.Warn("failed to allocate producer IDs for transactions; will retry", "error", err)
	}

	p.fetching = nil
	close(done)
}

// WaitForProducerIDs blocks until producer IDs are available or one fetch has failed or timed out.
func (m *Manager) WaitForProducerIDs() {
	p := &m.producers
	p.mu.Lock()
	if p.available == 0 {
		p.startFetchLocked()
	}
	done := p.fetching
	empty := p.available == 0
	p.mu.Unlock()

	if empty && done != nil {
		m.nodeCtx.Wait(producerIDFetchTimeout, done, m.nodeCtx.Stopping)
	}
}
