// Package carve extracts the intact parts of corrupt Badger tables, which Badger rejects as a whole, and
// corrects single-bit errors.
//
// A table is a sequence of blocks followed by an index. Lengths and counts are big-endian:
//
//	block: entries | entry offsets:4 each | count:4 | checksum | checksum length:4
//	index: FlatBuffer | its length:4 | checksum | checksum length:4
//
// A checksum is a protobuf message with the CRC-32C of the preceding bytes, except the index length.
package carve

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/dgraph-io/badger/v4/y"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const (
	checksumTag      = 0x10 // protobuf field 2, varint
	maxChecksumBytes = 1 + binary.MaxVarintLen32
	maxTrailerBytes  = 4 + maxChecksumBytes + 4
	maxBlockBytes    = 8 << 10 // twice Badger's target
)

// cutChecksum splits the checksum and its length from the end of b. body is nil if they are malformed.
func cutChecksum(b []byte) (body []byte, sum uint32) {
	if len(b) < maxTrailerBytes {
		return nil, 0
	}

	end := len(b) - 4
	n := int(binary.BigEndian.Uint32(b[end:]))
	if n < 2 || n > maxChecksumBytes || b[end-n] != checksumTag {
		return nil, 0
	}

	v, used := binary.Uvarint(b[end-n+1 : end])
	if used != n-1 || v>>32 != 0 {
		return nil, 0
	}
	return b[:end-n], uint32(v)
}

// indexStart returns the offset of the intact index at the end of b, or len(b).
func indexStart(b []byte) int {
	body, sum := cutChecksum(b)
	if body == nil {
		return len(b)
	}

	end := len(body) - 4
	start := int64(end) - int64(binary.BigEndian.Uint32(body[end:]))
	if start < 0 || crc32.Checksum(body[start:end], castagnoli) != sum {
		return len(b)
	}
	return int(start)
}

// blockStart returns the offset of the intact block at the end of b, or -1.
func blockStart(b []byte) int {
	body, sum := cutChecksum(b)
	for start := max(len(body)-maxBlockBytes, 0); start+4 < len(body); start++ {
		// The first key of a block shares no prefix.
		if body[start] == 0 && body[start+1] == 0 && crc32.Checksum(body[start:], castagnoli) == sum {
			return start
		}
	}
	return -1
}

// split passes the intact blocks and the corrupt ranges of a table to the callbacks, in file order. It
// does not depend on the index.
func split(table []byte, onBlock, onCorrupt func([]byte)) {
	from := 0
	limit := indexStart(table)
	for end := range limit + 1 {
		start := blockStart(table[from:end])
		if start < 0 {
			continue
		}

		if start > 0 {
			onCorrupt(table[from : from+start])
		}
		onBlock(table[from+start : end])
		from = end
	}

	if from < limit || limit == len(table) {
		onCorrupt(table[from:limit])
	}
}

// KeyRange is an inclusive range of keys without versions.
type KeyRange struct{ First, Last string }

// AllKeys contains every key of a store.
var AllKeys = KeyRange{First: "", Last: "\xff"}

// ReadTable calls f with the versioned key and the value of each entry in an intact block. The value
// aliases table. It returns the ranges in which keys may be missing.
func ReadTable(table []byte, f func(key []byte, v y.ValueStruct)) (lost []KeyRange) {
	var previous []byte
	onBlock := func(block []byte) {
		readBlock(block, func(key []byte, v y.ValueStruct) {
			previous = y.ParseKey(key)
			if n := len(lost); n > 0 && lost[n-1].Last == AllKeys.Last {
				lost[n-1].Last = string(previous)
			}
			f(key, v)
		})
	}
	onCorrupt := func([]byte) {
		// The range remains open until the next intact key ends it.
		lost = append(lost, KeyRange{First: string(previous), Last: AllKeys.Last})
	}

	split(table, onBlock, onCorrupt)
	return lost
}

// readBlock decodes a verified block. An entry consists of the length of the prefix that it shares
// with the block's first key, the length of the remaining key, that remainder and the value.
func readBlock(block []byte, f func(key []byte, v y.ValueStruct)) {
	body, _ := cutChecksum(block)
	count := int(binary.BigEndian.Uint32(body[len(body)-4:]))
	offsetsAt := len(body) - 4 - 4*count
	order := binary.NativeEndian

	for i := range count {
		end := offsetsAt
		if i+1 < count {
			end = int(order.Uint32(body[offsetsAt+4*(i+1):]))
		}

		entry := body[order.Uint32(body[offsetsAt+4*i:]):end]
		valueAt := 4 + int(order.Uint16(entry[2:]))
		var v y.ValueStruct
		v.Decode(entry[valueAt:])
		sharedPrefix := body[4 : 4+order.Uint16(entry)]
		f(slices.Concat(sharedPrefix, entry[4:valueAt]), v)
	}
}

// CorrectTable corrects each isolated block or index that has one flipped bit, in place. It reports
// whether it changed the table, which may have other corruption.
func CorrectTable(table []byte) (changed bool) {
	split(table, func([]byte) {}, func(part []byte) { changed = correctPart(part) || changed })
	return changed
}

func correctPart(part []byte) bool {
	if len(part) < maxTrailerBytes {
		return false
	}

	var candidates []int
	if body, sum := cutChecksum(part); body != nil {
		// The part may be a block, whose checksum covers the entire body, or the index, whose
		// checksum omits the length at the end.
		candidates = []int{findFlippedBit(body, sum), findFlippedBit(body[:len(body)-4], sum)}
	}

	// The flipped bit may also be in the checksum or a length, so each bit of the trailer is a
	// candidate.
	for bit := 8 * (len(part) - maxTrailerBytes); bit < 8*len(part); bit++ {
		candidates = append(candidates, bit)
	}

	for _, bit := range candidates {
		flipBit(part, bit)
		if blockStart(part) == 0 || indexStart(part) == 0 {
			return true
		}
		flipBit(part, bit)
	}
	return false
}

// CorrectBit flips the one bit that gives data the CRC-32C sum, and reports whether that bit exists.
//
// Below 256 MiB, the bit is unique, and two flipped bits are never mistaken for one. Arbitrary corruption
// is, with a probability of len(data)/2²⁹, so the caller must also validate the structure.
func CorrectBit(data []byte, sum uint32) bool {
	bit := findFlippedBit(data, sum)
	flipBit(data, bit)
	return bit >= 0
}

// findFlippedBit returns the position of the bit for CorrectBit, or -1. A CRC is linear, so a bit's
// effect on it depends only on the bit's distance from the end.
func findFlippedBit(data []byte, sum uint32) int {
	syndrome := crc32.Checksum(data, castagnoli) ^ sum
	effect := uint32(1)
	for bit := 8*len(data) - 1; bit >= 0 && syndrome != 0; bit-- {
		effect = effect>>1 ^ crc32.Castagnoli*(effect&1)
		if effect == syndrome {
			return bit
		}
	}
	return -1
}

// flipBit inverts a bit, unless its position is negative.
func flipBit(data []byte, bit int) {
	if bit >= 0 {
		data[bit/8] ^= 1 << (bit % 8)
	}
}
