package authz

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"
)

// prefixEntry is a prefixed ACL pattern. Its grants include those of all its shorter prefixes.
type prefixEntry struct {
	name string
	grants
	parent int // index of the longest shorter prefix, or -1
}

// prefixIndex holds prefix patterns sorted by name. Searches mostly touch sortKeys, which is
// contiguous in memory.
type prefixIndex struct {
	all      []prefixEntry
	common   string   // prefix shared by all names
	sortKeys []uint64 // the eight bytes of each name after common
}

// getOrAppend returns the grants for name, which must not sort before the last entry.
func (p *prefixIndex) getOrAppend(name string) *grants {
	if n := len(p.all); n == 0 || p.all[n-1].name != name {
		p.all = append(p.all, p.newEntry(name))
	}
	return &p.all[len(p.all)-1].grants
}

// newEntry creates an entry that sorts last and inherits its parent's grants. All earlier entries
// must be complete.
func (p *prefixIndex) newEntry(name string) prefixEntry {
	at := p.matchingAncestor(name, len(p.all)-1)
	if at < 0 {
		return prefixEntry{name: name, parent: -1}
	}
	return prefixEntry{name: name, parent: at, grants: p.all[at].grants}
}

// matchingAncestor returns the index of the longest prefix of name, or -1. at is the last entry
// that does not sort after name, so the match is that entry or one of its ancestors.
func (p *prefixIndex) matchingAncestor(name string, at int) int {
	for at >= 0 && !strings.HasPrefix(name, p.all[at].name) {
		at = p.all[at].parent
	}
	return at
}

// finalize prepares the index for searching.
func (p *prefixIndex) finalize() {
	if len(p.all) == 0 {
		return
	}

	// The names are sorted, so a prefix of both the first and the last is common to all.
	first, last := p.all[0].name, p.all[len(p.all)-1].name
	n := 0
	for n < len(first) && first[n] == last[n] { // last cannot end earlier, or it would sort first
		n++
	}
	p.common = first[:n]

	for at := range p.all {
		p.sortKeys = append(p.sortKeys, sortKey(p.all[at].name[n:]))
	}
}

// sortKey encodes the first eight bytes of name as an order-preserving integer.
func sortKey(name string) uint64 {
	if len(name) >= 8 {
		return binary.BigEndian.Uint64([]byte(name[:8]))
	}
	var b [8]byte
	copy(b[:], name)
	return binary.BigEndian.Uint64(b[:])
}

// longestMatch returns the grants of the longest prefix of name, or nil.
func (p *prefixIndex) longestMatch(name string) *grants {
	if len(p.all) == 0 || !strings.HasPrefix(name, p.common) {
		return nil
	}

	key := sortKey(name[len(p.common):])
	from, found := slices.BinarySearch(p.sortKeys, key)
	if found { // compare full names among equal sort keys
		to, _ := slices.BinarySearch(p.sortKeys[from:], key+1)
		if key == math.MaxUint64 { // key+1 overflowed
			to = len(p.sortKeys) - from
		}
		from += p.upperBound(name, p.all[from:from+to])
	}

	if at := p.matchingAncestor(name, from-1); at >= 0 {
		return &p.all[at].grants
	}
	return nil
}

// upperBound returns the number of sorted entries whose names are at most name.
func (*prefixIndex) upperBound(name string, entries []prefixEntry) int {
	low, high := 0, len(entries)
	for low < high {
		if middle := (low + high) / 2; entries[middle].name <= name {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}
