package partition

import (
	"crypto/sha256"
	"encoding/binary"
)

// keyDigest is the truncated SHA-256 of a record key.
type keyDigest [2]uint64

func digestKey(k []byte) keyDigest {
	sum := sha256.Sum256(k)
	return parseDigest(sum[:])
}

func parseDigest(b []byte) keyDigest {
	return keyDigest{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
}

// offsetMap maps keys to their latest offsets during log compaction.
type offsetMap map[keyDigest]int64

func (m offsetMap) lookup(k keyDigest) (offset int64, ok bool) {
	offset, ok = m[k]
	return offset, ok
}

// sparseBitset is a set of integers stored in lazily allocated pages of 1,024 bits. Pages are small
// because each record of an imported compacted log can be on its own page.
type sparseBitset map[int64]*[16]uint64

// locateBit returns the page of n, the index of its word in that page, and its mask in that word.
func locateBit(n int64) (page, word int64, mask uint64) {
	return n >> 10, (n >> 6) & 15, 1 << (n & 63)
}

func (s sparseBitset) add(n int64) {
	page, word, mask := locateBit(n)
	words := s[page]
	if words == nil {
		words = new([16]uint64)
		s[page] = words
	}
	words[word] |= mask
}

func (s sparseBitset) has(n int64) bool {
	page, word, mask := locateBit(n)
	words := s[page]
	return words != nil && words[word]&mask != 0
}
