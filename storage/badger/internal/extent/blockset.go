package extent

import (
	"slices"
	"sort"
)

// blockRange is the range of blocks [from, to).
type blockRange struct{ from, to uint32 }

func (r blockRange) bytes() int64 { return int64(r.to-r.from) * blockBytes }

// blockSet is a set of blocks, represented by sorted ranges that neither overlap nor touch.
type blockSet []blockRange

func (s blockSet) bytes() (n int64) {
	for _, r := range s {
		n += r.bytes()
	}
	return n
}

// touching returns the bounds of the ranges that overlap r or are adjacent to it.
func (s blockSet) touching(r blockRange) (lo, hi int) {
	lo = sort.Search(len(s), func(i int) bool { return s[i].to >= r.from })
	hi = sort.Search(len(s), func(i int) bool { return s[i].from > r.to })
	return lo, hi
}

// add inserts r and returns the number of bytes added.
func (s *blockSet) add(r blockRange) int64 {
	lo, hi := s.touching(r)
	if lo < hi {
		r = blockRange{from: min(r.from, (*s)[lo].from), to: max(r.to, (*s)[hi-1].to)}
	}
	return s.replace(lo, hi, blockSet{r})
}

// remove deletes r and returns the number of bytes removed.
func (s *blockSet) remove(r blockRange) int64 {
	lo, hi := s.touching(r)
	if lo == hi {
		return 0
	}

	var rest blockSet
	if from := (*s)[lo].from; from < r.from {
		rest = append(rest, blockRange{from: from, to: r.from})
	}
	if to := (*s)[hi-1].to; to > r.to {
		rest = append(rest, blockRange{from: r.to, to: to})
	}
	return -s.replace(lo, hi, rest)
}

// replace substitutes ranges for s[lo:hi] and returns the change in bytes.
func (s *blockSet) replace(lo, hi int, ranges blockSet) int64 {
	change := ranges.bytes() - (*s)[lo:hi].bytes()
	*s = slices.Replace(*s, lo, hi, ranges...)

	if cap(*s) > 4*len(*s)+8 {
		*s = append(blockSet(nil), *s...)
	}
	return change
}

// complement returns the blocks below end that are not in s.
func (s blockSet) complement(end uint32) (gaps blockSet) {
	from := uint32(0)
	for _, r := range s {
		if to := min(r.from, end); from < to {
			gaps = append(gaps, blockRange{from: from, to: to})
		}
		from = r.to
	}
	if from < end {
		gaps = append(gaps, blockRange{from: from, to: end})
	}
	return gaps
}
