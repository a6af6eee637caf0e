package vlog

import (
	"cmp"
	"slices"
)

// headerBytes is the size of the file header, which is never freed.
const headerBytes = 20

// Range is the range of bytes [From, To) in a value log file.
type Range struct{ From, To uint32 }

func (r Range) bytes() int64 { return int64(r.To) - int64(r.From) }

// wholePages returns the largest page-aligned range in r. Its size is not positive if r contains no
// whole page.
func (r Range) wholePages() Range {
	return Range{From: (r.From + pageBytes - 1) / pageBytes * pageBytes, To: r.To / pageBytes * pageBytes}
}

func compareRanges(a, b Range) int { return cmp.Compare(a.From, b.From) }

// gapState is the progress of freeing a gap.
type gapState uint8

const (
	allocated gapState = iota
	punched            // its whole pages are holes, if the file system supports them
	erased             // all its bytes are durably zero
)

// gap is a range that contains only dead values.
type gap struct {
	Range
	state gapState
}

// coalesce sorts gaps, limits them to a file of the given length, and joins those that touch.
func coalesce(gaps []gap, length uint32) []gap {
	slices.SortFunc(gaps, func(a, b gap) int { return compareRanges(a.Range, b.Range) })

	joined := gaps[:0]
	for _, g := range gaps {
		g.From, g.To = max(g.From, headerBytes), min(g.To, length)
		switch last := len(joined) - 1; {
		case g.From >= g.To:
			// Nothing remains of the gap, so it is dropped.
		case last >= 0 && g.From <= joined[last].To:
			joined[last].To = max(joined[last].To, g.To)
			joined[last].state = min(joined[last].state, g.state)
		default:
			joined = append(joined, g)
		}
	}
	return slices.Clone(joined) // releases the excess capacity
}

// complement sorts ranges, and returns the rest of a file of the given length. It also reports
// whether any ranges overlap.
func complement(ranges []Range, length uint32) (rest []Range, overlap bool) {
	slices.SortFunc(ranges, compareRanges)
	from := uint32(headerBytes)
	for _, r := range ranges {
		overlap = overlap || r.From < from
		if to := min(r.From, length); from < to {
			rest = append(rest, Range{From: from, To: to})
		}
		from = max(from, r.To)
	}

	if from < length {
		rest = append(rest, Range{From: from, To: length})
	}
	return rest, overlap
}
