package partition

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math"
)

// keyDigest is the truncated SHA-256 of a record key.
type keyDigest [16]byte

func digestKey(k []byte) keyDigest {
	sum := sha256.Sum256(k)
	return keyDigest(sum[:16])
}

// offsetMap maps keys to their latest offsets during one round of log compaction. To bound memory,
// it covers only digests whose 64-bit prefix is in [from, to]. A round starts with the entire
// remaining range and lowers to when it exceeds the limit. The next round continues from there.
type offsetMap struct {
	limit    int // maximum keys; 0 is unlimited
	from, to uint64
	latest   map[keyDigest]int64
}

func newOffsetMap(limit int) offsetMap {
	return offsetMap{limit: limit, to: math.MaxUint64, latest: make(map[keyDigest]int64)}
}

// isLastRound reports whether this round covers all remaining digests.
func (r *offsetMap) isLastRound() bool { return r.to == math.MaxUint64 }

// nextRound clears the map and advances to the remaining digest range.
func (r *offsetMap) nextRound() {
	r.from, r.to = r.to+1, math.MaxUint64
	clear(r.latest)
}

// inRange reports whether k belongs to the current round.
func (r *offsetMap) inRange(k keyDigest) bool {
	at := binary.BigEndian.Uint64(k[:])
	return r.from <= at && at <= r.to
}

// lookup returns the latest offset of k, or false if k is absent or out of range.
func (r *offsetMap) lookup(k keyDigest) (offset int64, ok bool) {
	if r.inRange(k) {
		offset, ok = r.latest[k]
	}
	return offset, ok
}

// put records k at offset and returns its previous offset, if any. It ignores keys out of range.
func (r *offsetMap) put(k keyDigest, offset int64) (previous int64, found bool) {
	if !r.inRange(k) {
		return 0, false
	}
	previous, found = r.latest[k]
	r.latest[k] = offset
	for r.limit > 0 && len(r.latest) > r.limit && r.from < r.to {
		r.shrinkRange()
	}
	return previous, found
}

// shrinkRange defers the top eighth of the digest range to a later round.
func (r *offsetMap) shrinkRange() {
	r.to -= (r.to-r.from)/8 + 1
	maps.DeleteFunc(r.latest, func(k keyDigest, _ int64) bool { return !r.inRange(k) })
}

// sparseBitset is a set of integers stored in lazily allocated pages of 65,536 bits.
type sparseBitset map[int64]*[1 << 10]uint64

func (s sparseBitset) add(n int64) {
	words := s[n>>16]
	if words == nil {
		words = new([1 << 10]uint64)
		s[n>>16] = words
	}
	words[n>>6&1023] |= 1 << (n & 63)
}

func (s sparseBitset) has(n int64) bool {
	words := s[n>>16]
	return words != nil && words[n>>6&1023]>>(n&63)&1 == 1
}
