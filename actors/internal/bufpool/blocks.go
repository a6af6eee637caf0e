// Package bufpool is memory that the records of fetches are read into, and that is used again.
package bufpool

import (
	"bytes"
	"sync"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/protocol"
)

// blockBytes is the size of a block: about what a client asks for of a partition.
const blockBytes = 1 << 20

type block [blockBytes]byte

// spareBlocks are those that no answer has.
var spareBlocks = sync.Pool{New: func() any { return new(block) }}

// Blocks are the memory that the records of one answer are read into from the store. They belong to
// the answer until it is written, or nobody wants it any more, and are used again then: a page that
// was in use a moment ago costs much less than one that was not. The zero value has none.
type Blocks struct {
	Ledger *inflight.Ledger // counts them
	all    []*block
	free   []byte // of the last
	given  int    // bytes, in all
}

// Room returns memory with anything in it. What is larger than a block is left to the garbage
// collector.
func (b *Blocks) Room(n int) []byte {
	if n > blockBytes {
		return make([]byte, n)
	}
	if n > len(b.free) {
		last := spareBlocks.Get().(*block)
		b.all, b.free = append(b.all, last), last[:]
		b.Ledger.Take(inflight.Buffers, 1)
	}
	room := b.free[:n:n]
	b.free = b.free[n:]
	b.given += n
	return room
}

// Mark is how much of some blocks was given at a moment.
type Mark struct {
	blocks, given int
	free          []byte
}

// Mark returns how much was given until now.
func (b *Blocks) Mark() Mark { return Mark{len(b.all), b.given, b.free} }

// Since returns how many bytes were given after a mark.
func (b *Blocks) Since(m Mark) int { return b.given - m.given }

// Rewind takes back what was given after a mark. Nothing in it is to be used any more.
func (b *Blocks) Rewind(to Mark) {
	Spoil(to.free)
	b.release(to.blocks)
	b.free, b.given = to.free, to.given
}

// GiveBack leaves the blocks to others. Nothing in them is to be used any more.
func (b *Blocks) GiveBack() {
	b.release(0)
	b.all, b.free, b.given = nil, nil, 0
}

// release leaves all but the first n blocks to others.
func (b *Blocks) release(n int) {
	for _, one := range b.all[n:] {
		Spoil(one[:])
		spareBlocks.Put(one)
	}
	b.Ledger.Give(inflight.Buffers, int64(len(b.all)-n))
	clear(b.all[n:])
	b.all = b.all[:n]
}

// wasteful reports whether an answer with so many bytes of records would keep more than twice as
// many from others. It is counted by its bytes, and a client that takes nothing may keep it for
// long.
func (b *Blocks) wasteful(records int) bool { return len(b.all)*blockBytes > 2*records }

// Settle has an answer own the blocks that its records lie in, or copies of the records if they are
// few.
func (b *Blocks) Settle(r *protocol.Fetched, records int) {
	switch {
	case len(b.all) == 0:
	case b.wasteful(records):
		for _, topic := range r.Records {
			for _, pieces := range topic {
				for i, piece := range pieces {
					pieces[i] = bytes.Clone(piece)
				}
			}
		}
		b.GiveBack()
	default:
		r.GiveBack = b.GiveBack
	}
}
