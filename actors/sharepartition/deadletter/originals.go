package deadletter

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// Read returns the batch that has an offset, or the one behind it; nil if there is none.
type Read func(offset int64) (batch.Batch, error)

// originals reads the records that letters are of, up to most bytes or a single one, and returns
// the offset up to which it has looked for them. Of those that cannot be read, or are larger than
// largest, there is none.
func originals(letters []sharedelivery.DeadLetter, read Read, most, largest int) (found map[int64]batch.Record, upto int64) {
	found = make(map[int64]batch.Record)
	end := letters[len(letters)-1].Last + 1
	for next, room := letters[0].First, most; next < end; {
		b, err := read(next)
		if err != nil || b == nil {
			break
		}
		full := int64(-1)
		// with one header more than there is room for a record is too large,
		// and a batch that cannot be read has no records here
		_ = b.EachWithMaxHeaders(largest/headerBytes+1, func(r batch.Record) bool {
			if n := size(r); r.Offset >= next && n <= largest && following(letters, r.Offset) == r.Offset {
				if room -= n; room < 0 && len(found) > 0 {
					full = r.Offset
					return false
				}
				found[r.Offset] = clone(r)
			}
			return r.Offset < end
		})
		if full >= 0 {
			return found, full
		}
		next = following(letters, max(b.NextOffset(), next+1))
	}
	return found, end
}

// following is the first offset from one on that a letter is of, one behind the last if there is
// none.
func following(letters []sharedelivery.DeadLetter, offset int64) int64 {
	i, _ := slices.BinarySearchFunc(letters, offset, func(l sharedelivery.DeadLetter, o int64) int { return cmp.Compare(l.Last, o) })
	if i == len(letters) {
		return letters[i-1].Last + 1
	}
	return max(letters[i].First, offset)
}

// clone keeps a record without the batch that it was in.
func clone(r batch.Record) batch.Record {
	r.Key, r.Value, r.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), slices.Clone(r.Headers)
	for i := range r.Headers {
		r.Headers[i].Value = bytes.Clone(r.Headers[i].Value)
	}
	return r
}
