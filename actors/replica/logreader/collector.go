package logreader

import (
	"bytes"

	"github.com/troupe-mq/troupe/actors/internal/bufpool"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

// batchCollector accumulates the record batches for a read that starts at offset.
type batchCollector struct {
	offset int64
	limits Limits
	out    []Chunk
	bytes  int
	next   int64 // offset after the last collected batch
	full   bool  // stopped before reaching Upto or the log end
	// mark is the position of limits.Blocks before the latest store read.
	mark         bufpool.Mark
	chunksAtMark int
	aliasedBytes int // bytes collected since mark that alias entry buffers
}

func (r *batchCollector) remainingBytes() int { return r.limits.MaxBytes - r.bytes }

// nextReadSize returns the bytes to request from the store, or 0 if more than half of the limit is
// used. In that case the next entry did not fit, and reading it for only a few batches would load
// it twice.
func (r *batchCollector) nextReadSize() uint64 {
	if 2*r.bytes > r.limits.MaxBytes {
		r.full = true
		return 0
	}
	return uint64(max(r.remainingBytes(), 1))
}

// prepareNextRead releases sparse buffers and returns nextReadSize.
func (r *batchCollector) prepareNextRead() uint64 {
	r.releaseSparseBuffers()
	return r.nextReadSize()
}

// releaseSparseBuffers copies out the collected chunks and frees the buffers of the latest store
// read if less than half of their data is returned. This happens with oversized, partially read or
// compaction entries. Response memory is accounted by record size, so it must not pin much more.
func (r *batchCollector) releaseSparseBuffers() {
	b := r.limits.Blocks
	if b == nil {
		return
	}
	if 2*r.aliasedBytes < b.AllocatedSince(r.mark) {
		for i := r.chunksAtMark; i < len(r.out) && r.aliasedBytes > 0; i++ {
			r.out[i] = bytes.Clone(r.out[i])
		}
		b.Rewind(r.mark)
	}
	r.mark, r.chunksAtMark, r.aliasedBytes = b.Mark(), len(r.out), 0
}

// addEntry collects the batches of an entry that fit. It returns false when the read is complete.
func (r *batchCollector) addEntry(data []byte) bool { return r.addBatches(partition.Payload(data)) }

// addBatches is like addEntry for concatenated batches.
func (r *batchCollector) addBatches(all []byte) bool {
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
		case !r.canAddBatch(len(b), end > begin):
			more, r.full = false, true
		default:
			end += len(b)
			r.bytes += len(b)
			r.next = b.NextOffset()
		}
		rest = after
	}
	if end > begin {
		r.out = append(r.out, r.sliceChunk(all, begin, end))
	}
	return more
}

// sliceChunk returns all[begin:end], copied if it is less than half of all. A slow client can
// therefore pin at most twice the accounted size.
func (r *batchCollector) sliceChunk(all []byte, begin, end int) Chunk {
	if 2*(end-begin) < len(all) {
		return Chunk(bytes.Clone(all[begin:end]))
	}
	r.aliasedBytes += end - begin
	return Chunk(all[begin:end:end])
}

// canAddBatch reports whether a batch of n bytes fits. With MinOne, the first batch always fits.
func (r *batchCollector) canAddBatch(n int, hasBatches bool) bool {
	return n <= r.remainingBytes() || r.limits.MinOne && len(r.out) == 0 && !hasBatches
}
