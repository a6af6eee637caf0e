// Package bufpool provides reusable memory for fetched records.
package bufpool

import (
	"bytes"
	"sync"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/protocol"
)

// blockBytes is the block size. It matches a typical per-partition fetch limit.
const blockBytes = 1 << 20

type block [blockBytes]byte

// blockPool holds unused blocks.
var blockPool = sync.Pool{New: func() any { return new(block) }}

// Arena allocates the record buffers of one fetch response from pooled blocks. The response owns
// the blocks until it is written or discarded. Reusing recently accessed pages is much cheaper than
// using new ones. The zero value is an empty arena.
type Arena struct {
	InFlight  *inflight.Counters // counts the blocks in use
	blocks    []*block
	free      []byte // unused part of the last block
	allocated int    // total bytes allocated from blocks
}

// Alloc returns n uninitialized bytes. Allocations larger than a block come from the heap.
func (a *Arena) Alloc(n int) []byte {
	if n > blockBytes {
		return make([]byte, n)
	}

	if n > len(a.free) {
		last := blockPool.Get().(*block)
		a.blocks = append(a.blocks, last)
		a.free = last[:]
		a.InFlight.Acquire(inflight.Buffers, 1)
	}

	buf := a.free[:n:n]
	a.free = a.free[n:]
	a.allocated += n
	return buf
}

// Mark is a saved allocation position in an Arena.
type Mark struct {
	blocks, allocated int
	free              []byte
}

// Mark returns the current allocation position.
func (a *Arena) Mark() Mark {
	return Mark{blocks: len(a.blocks), allocated: a.allocated, free: a.free}
}

// AllocatedSince returns the number of bytes allocated from blocks after m.
func (a *Arena) AllocatedSince(m Mark) int { return a.allocated - m.allocated }

// Rewind frees all buffers allocated after the mark. The caller must not use them again.
func (a *Arena) Rewind(to Mark) {
	Poison(to.free)
	a.releaseFrom(to.blocks)
	a.free = to.free
	a.allocated = to.allocated
}

// Release returns all blocks to the pool, which invalidates all allocated buffers.
func (a *Arena) Release() {
	a.releaseFrom(0)
	a.blocks = nil
	a.free = nil
	a.allocated = 0
}

// releaseFrom returns all but the first n blocks to the pool.
func (a *Arena) releaseFrom(n int) {
	for _, blk := range a.blocks[n:] {
		Poison(blk[:])
		blockPool.Put(blk)
	}
	a.InFlight.Release(inflight.Buffers, int64(len(a.blocks)-n))
	clear(a.blocks[n:])
	a.blocks = a.blocks[:n]
}

// isUnderutilized reports whether the blocks total more than twice recordBytes. A response is
// charged only for its record bytes, and a stalled client can pin it for a long time.
func (a *Arena) isUnderutilized(recordBytes int) bool {
	return len(a.blocks)*blockBytes > 2*recordBytes
}

// AttachToResponse transfers ownership of the blocks to r. If the blocks are underutilized, it
// copies the records to the heap and releases the blocks instead.
func (a *Arena) AttachToResponse(r *protocol.FetchResponse, recordBytes int) {
	switch {
	case len(a.blocks) == 0:
		// The records use no pooled memory.
	case a.isUnderutilized(recordBytes):
		for _, topic := range r.Records {
			for _, pieces := range topic {
				for i, piece := range pieces {
					pieces[i] = bytes.Clone(piece)
				}
			}
		}
		a.Release()
	default:
		r.Release = a.Release
	}
}
