package authz

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"
)

// prefixed is a pattern for all names that begin alike. Its grants include those of every shorter
// pattern that such names match too.
type prefixed struct {
	name string
	grants
	shorter int // the longest of those among the patterns, -1 if there is none
}

// patterns are prefixed ones in order of name. Most of a search goes through heads alone, which lie
// together in memory.
type patterns struct {
	all    []prefixed
	common string   // what all names begin with
	heads  []uint64 // the eight bytes after that, of each
}

// last returns the pattern of a name, which comes after those that are there or is the last one.
func (p *patterns) last(name string) *grants {
	if n := len(p.all); n == 0 || p.all[n-1].name != name {
		p.all = append(p.all, p.after(name))
	}
	return &p.all[len(p.all)-1].grants
}

// after makes a pattern that comes after all others. Those are complete.
func (p *patterns) after(name string) prefixed {
	at := p.upTo(name, len(p.all)-1)
	if at < 0 {
		return prefixed{name: name, shorter: -1}
	}
	return prefixed{name: name, shorter: at, grants: p.all[at].grants}
}

// upTo returns the longest pattern that a name begins with, -1 if there is none, given the last one
// that does not come after the name: it is that one, or that one begins with it.
func (p *patterns) upTo(name string, at int) int {
	for at >= 0 && !strings.HasPrefix(name, p.all[at].name) {
		at = p.all[at].shorter
	}
	return at
}

// done makes the patterns ready to be searched.
func (p *patterns) done() {
	if len(p.all) == 0 {
		return
	}
	first, last := p.all[0].name, p.all[len(p.all)-1].name
	n := 0
	for n < len(first) && first[n] == last[n] { // last does not end before, or it would come first
		n++
	}
	p.common = first[:n]
	for at := range p.all {
		p.heads = append(p.heads, head(p.all[at].name[n:]))
	}
}

// head is how a name begins, as a number of the same order.
func head(name string) uint64 {
	if len(name) >= 8 {
		return binary.BigEndian.Uint64([]byte(name[:8]))
	}
	var b [8]byte
	copy(b[:], name)
	return binary.BigEndian.Uint64(b[:])
}

// longest returns what is granted by the longest pattern that a name begins with, nil if there is
// none.
func (p *patterns) longest(name string) *grants {
	if len(p.all) == 0 || !strings.HasPrefix(name, p.common) {
		return nil
	}
	h := head(name[len(p.common):])
	from, alike := slices.BinarySearch(p.heads, h)
	if alike { // as many as may be: the names themselves tell
		to, _ := slices.BinarySearch(p.heads[from:], h+1)
		if h == math.MaxUint64 {
			to = len(p.heads) - from
		}
		from += p.notAfter(name, p.all[from:from+to])
	}
	if at := p.upTo(name, from-1); at >= 0 {
		return &p.all[at].grants
	}
	return nil
}

// notAfter returns how many of some patterns, which are in order, do not come after a name.
func (*patterns) notAfter(name string, some []prefixed) int {
	low, high := 0, len(some)
	for low < high {
		if middle := (low + high) / 2; some[middle].name <= name {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}
