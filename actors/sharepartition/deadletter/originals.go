package deadletter

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// ReadFunc returns the first batch that ends at or after offset, or nil.
type ReadFunc func(offset int64) (batch.Batch, error)

// sourceRecord is the original of a dead letter. The zero value stands for a missing record.
type sourceRecord struct {
	batch.Record      // empty if isTooLarge is set
	isTooLarge   bool // exceeds the dead-letter topic's limit
}

// readOriginals reads the request's source records, up to targetBytes or one record, and returns
// the exclusive end offset covered. It omits deleted and undecodable records, and the content of
// records above maxBytes, because no retry could copy them.
func readOriginals(request Request, targetBytes, maxBytes int) (found map[int64]sourceRecord, upto int64, err error) {
	found = make(map[int64]sourceRecord)
	ranges := request.Ranges
	end := ranges[len(ranges)-1].Last + 1

	remaining := targetBytes
	for next := nextOffsetInRanges(ranges, request.LogStart); next < end; {
		b, err := request.Read(next)
		if err != nil {
			return nil, 0, err
		}
		if b == nil {
			break
		}

		fullAt := int64(-1)
		// A record that reaches this header limit already exceeds maxBytes. The error is ignored
		// because undecodable records are omitted.
		_ = b.EachWithMaxHeaders(maxBytes/maxHeaderOverhead+1, func(r batch.Record) bool {
			size := maxEncodedSize(r)
			wanted := r.Offset >= next && nextOffsetInRanges(ranges, r.Offset) == r.Offset
			if wanted && size > maxBytes {
				found[r.Offset] = sourceRecord{isTooLarge: true}
			} else if wanted {
				remaining -= size
				if remaining < 0 && len(found) > 0 {
					fullAt = r.Offset
					return false
				}
				found[r.Offset] = sourceRecord{Record: cloneRecord(r)}
			}
			return r.Offset < end
		})
		if fullAt >= 0 {
			return found, fullAt, nil
		}

		next = nextOffsetInRanges(ranges, max(b.NextOffset(), next+1))
	}
	return found, end, nil
}

// nextOffsetInRanges returns the first offset in ranges at or after offset, or the exclusive end of
// the last range.
func nextOffsetInRanges(ranges []sharedelivery.DeadLetter, offset int64) int64 {
	i, _ := slices.BinarySearchFunc(ranges, offset, func(l sharedelivery.DeadLetter, o int64) int {
		return cmp.Compare(l.Last, o)
	})
	if i == len(ranges) {
		return ranges[i-1].Last + 1
	}
	return max(ranges[i].First, offset)
}

// cloneRecord copies r so that it does not retain its batch's memory.
func cloneRecord(r batch.Record) batch.Record {
	r.Key = bytes.Clone(r.Key)
	r.Value = bytes.Clone(r.Value)
	r.Headers = slices.Clone(r.Headers)
	for i := range r.Headers {
		r.Headers[i].Value = bytes.Clone(r.Headers[i].Value)
	}
	return r
}
