// Package bufpool provides reusable memory for fetched records.
package bufpool

import (
	"bytes"
	"sync"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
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
func (b *Arena) Alloc(n int) []byte {
	if n > blockBytes {
		return make([]byte, n)
	}
	if n > len(b.free) {
		last := blockPool.Get().(*block)
		b.blocks, b.free = append(b.blocks, last), last[:]
		b.InFlight.Acquire(inflight.Buffers, 1)
	}
	buf := b.free[:n:n]
	b.free = b.free[n:]
	b.allocated += n
	return buf
}

// Mark is a saved allocation position in an Arena.
type Mark struct {
	blocks, allocated int
	free              []byte
}

// Mark returns the current allocation position.
func (b *Arena) Mark() Mark { return Mark{len(b.blocks), b.allocated, b.free} }

// AllocatedSince returns the number of bytes allocated from blocks after m.
func (b *Arena) AllocatedSince(m Mark) int { return b.allocated - m.allocated }

// Rewind frees all buffers allocated after the mark. The caller must not use them again.
func (b *Arena) Rewind(to Mark) {
	Poison(to.free)
	b.releaseFrom(to.blocks)
	b.free, b.allocated = to.free, to.allocated
}

// Release returns all blocks to the pool, which invalidates all allocated buffers.
func (b *Arena) Release() {
	b.releaseFrom(0)
	b.blocks, b.free, b.allocated = nil, nil, 0
}

// releaseFrom returns all but the first n blocks to the pool.
func (b *Arena) releaseFrom(n int) {
	for _, blk := range b.blocks[n:] {
		Poison(blk[:])
		blockPool.Put(blk)
	}
	b.InFlight.Release(inflight.Buffers, int64(len(b.blocks)-n))
	clear(b.blocks[n:])
	b.blocks = b.blocks[:n]
}

// isUnderutilized reports whether the blocks total more than twice recordBytes. A response is
// charged only for its record bytes, and a stalled client can pin it for a long time.
func (b *Arena) isUnderutilized(recordBytes int) bool {
	return len(b.blocks)*blockBytes > 2*recordBytes
}

// AttachToResponse transfers ownership of the blocks to r. If the blocks are underutilized, it
// copies the records to the heap and releases the blocks instead.
func (b *Arena) AttachToResponse(r *protocol.FetchResponse, recordBytes int) {
	switch {
	case len(b.blocks) == 0:
	case b.isUnderutilized(recordBytes):
		for _, topic := range r.Records {
			for _, pieces := range topic {
				for i, piece := range pieces {
					pieces[i] = bytes.Clone(piece)
				}
			}
		}
		b.Release()
	default:
		r.Release = b.Release
	}
}
