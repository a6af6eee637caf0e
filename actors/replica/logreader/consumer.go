package logreader

import (
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// maxGapOffsets limits the range of an empty batch, so that clients can count it in an int32.
const maxGapOffsets = 1 << 30

// ReadForConsumer is like Read or, if committed is set, like ReadCommitted, but it omits batches
// without records. Imports and compaction store such batches, and some clients fail if a response
// has two of them in a row or no other batch. It uses the Fetch I/O class.
//
// If no record follows offset below limits.Upto, the result is one empty batch that advances the
// consumer toward that limit. IsGap identifies this result.
func (l *Log) ReadForConsumer(
	offset int64, limits Limits, committed bool,
) (chunks []Chunk, aborted []partition.Aborted, err error) {
	limits.skipEmpty = true
	limits.Class = iosched.Fetch

	for next := offset; ; {
		if committed {
			chunks, aborted, err = l.ReadCommitted(next, limits)
		} else {
			chunks, err = l.Read(next, limits)
		}
		if err != nil || !IsGap(chunks) {
			return chunks, aborted, err
		}

		next = batch.Batch(chunks[0]).NextOffset()
		if next >= limits.Upto {
			end := min(limits.Upto, offset+maxGapOffsets)
			return []Chunk{Chunk(batch.Empty(offset, end, l.EpochOf(end-1)))}, nil, nil
		}
	}
}

// IsGap reports whether a result of ReadForConsumer consists of an empty batch.
func IsGap(chunks []Chunk) bool { return len(chunks) == 1 && batch.Batch(chunks[0]).Count() == 0 }
