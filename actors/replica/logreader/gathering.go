package logreader

import (
	"bytes"

	"github.com/troupe-mq/troupe/actors/internal/bufpool"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

// gathering takes batches from an offset on.
type gathering struct {
	offset int64
	limits Limits
	out    []Chunk
	bytes  int
	next   int64 // the offset behind what was taken
	full   bool  // it ended before it had come to Upto or to the end of the log
	// before the newest entries were read of the store: what was given of limits.Blocks, and how many
	// chunks there were
	mark   bufpool.Mark
	before int
	lent   int // bytes of the chunks since then that lie in the entries themselves
}

func (r *gathering) left() int { return r.limits.MaxBytes - r.bytes }

// worth is how much of the store is worth to be read for what is left, 0 if the reading had better
// end: the next entry did not fit then, and would be read now for a few of its batches, and once
// more for the others.
func (r *gathering) worth() uint64 {
	if 2*r.bytes > r.limits.MaxBytes {
		r.full = true
		return 0
	}
	return uint64(max(r.left(), 1))
}

// more is worth, for the next entries that are read of the store.
func (r *gathering) more() uint64 {
	r.spare()
	return r.worth()
}

// spare gives back the memory of the entries that were read last, if most of it holds nothing that
// is returned: they did not fit, or hold what a cleaning kept, or only a little of them was wanted.
// An answer is counted by its records, and would take many times as much.
func (r *gathering) spare() {
	b := r.limits.Blocks
	if b == nil {
		return
	}
	if 2*r.lent < b.AllocatedSince(r.mark) {
		for i := r.before; i < len(r.out) && r.lent > 0; i++ {
			r.out[i] = bytes.Clone(r.out[i])
		}
		b.Rewind(r.mark)
	}
	r.mark, r.before, r.lent = b.Mark(), len(r.out), 0
}

// take adds an entry's batches as far as they fit; false if the reading is at its end.
func (r *gathering) take(data []byte) bool {
	all := partition.Payload(data)
	rest := all
	begin, end := 0, 0
	more := true
	for len(rest) > 0 && more {
		b, after, ok := batch.Next(rest)
		if !ok {
			r.full = true
			return false
		}
		switch {
		case b.NextOffset() <= r.offset:
			begin += len(b)
			end = begin
		case b.BaseOffset() >= r.limits.Upto:
			more = false
		case !r.fits(len(b), end > begin):
			more, r.full = false, true
		default:
			end += len(b)
			r.bytes += len(b)
			r.next = b.NextOffset()
		}
		rest = after
	}
	if end > begin {
		r.out = append(r.out, r.part(all, begin, end))
	}
	return more
}

// part returns some of an entry's bytes. They are counted as what they are, and a client that does
// not take them may hold them for long: so they keep no more than twice as many alive.
func (r *gathering) part(all []byte, begin, end int) Chunk {
	if 2*(end-begin) < len(all) {
		return Chunk(bytes.Clone(all[begin:end]))
	}
	r.lent += end - begin
	return Chunk(all[begin:end:end])
}

// fits reports whether a batch may be added; the first of all may if at least one is wanted.
func (r *gathering) fits(n int, some bool) bool {
	return n <= r.left() || r.limits.MinOne && len(r.out) == 0 && !some
}
