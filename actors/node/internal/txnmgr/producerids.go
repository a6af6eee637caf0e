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
	fetched   int           // number of blocks reserved so far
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
	// would be discarded as duplicates (ADR 19).
	result, err := p.mgr.Metadata.Submit(ctx, metadata.ProducerIDBlockCommand(actors.Random()))
	err = metadata.CommandError(result, err)

	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		first := result.FirstProducerID
		p.blocks = append(p.blocks, idBlock{next: first, end: first + producerIDBlockSize})
		p.available += producerIDBlockSize
		p.fetched++
	} else {
		nodeCtx.Log.Warn("failed to allocate producer IDs; will retry", "error", err)
	}

	p.fetching = nil
	close(done)
}

// WaitForProducerIDs returns immediately if producer IDs are available. Otherwise, it waits for one
// fetch, for at most timeout, and reports whether that has succeeded.
func (m *Manager) WaitForProducerIDs(timeout time.Duration) bool {
	p := &m.producers
	p.mu.Lock()
	if p.available > 0 {
		p.mu.Unlock()
		return true
	}
	p.startFetchLocked()
	done, before := p.fetching, p.fetched
	p.mu.Unlock()

	if done != nil {
		m.nodeCtx.Wait(timeout, done, m.nodeCtx.Stopping)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fetched > before
}

// NextProducerID returns an unused producer ID, or false if none is available. It does not block.
func (m *Manager) NextProducerID() (int64, bool) { return m.producers.next() }
