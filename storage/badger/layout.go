package badger

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/storage"
)

// indexRange is the range of entries [from, to) in one log generation. It is empty if from >= to.
type indexRange struct {
	generation uint32
	from, to   uint64
}

func (r indexRange) count() uint64 { return max(r.to, r.from) - r.from }

func (r indexRange) intersect(o indexRange) indexRange {
	if r.generation != o.generation {
		return indexRange{}
	}
	return indexRange{r.generation, max(r.from, o.from), min(r.to, o.to)}
}

// appendDifference appends the parts of r that are outside the sorted, disjoint ranges in holes.
func appendDifference(out []indexRange, r indexRange, holes ...indexRange) []indexRange {
	for _, hole := range holes {
		if hole = hole.intersect(r); hole.count() == 0 {
			continue
		}
		if r.from < hole.from {
			out = append(out, indexRange{r.generation, r.from, hole.from})
		}
		r.from = hole.to
	}
	if r.count() > 0 {
		out = append(out, r)
	}
	return out
}

// span is a range of entries that are stored in the extents of one epoch.
type span struct {
	indexRange
	epoch uint32
}

// layout records where a replica's entries are stored. An entry within a span is packed: it is in
// an extent. Any other entry is loose: it has its own key. Keys that the layout does not select are
// obsolete, so reads never depend on their deletion.
type layout struct {
	// epoch is incremented whenever entries are truncated or replaced. An index is therefore packed
	// at most once per epoch, and an obsolete extent never becomes live again.
	epoch uint32
	// spans are sorted, disjoint and within the logs. The slice is shared with readers and immutable.
	spans []span
}

// spanAt returns the span that contains an entry, or false if the entry is not packed.
func (l layout) spanAt(generation uint32, index uint64) (span, bool) {
	for _, s := range l.spans {
		if s.generation == generation && s.from <= index && index < s.to {
			return s, true
		}
	}
	return span{}, false
}

// spanOf returns the span that uses an extent with the given entries, or false if it is obsolete.
func (l layout) spanOf(entries span) (span, bool) {
	for _, s := range l.spans {
		if s.epoch == entries.epoch && s.intersect(entries.indexRange).count() > 0 {
			return s, true
		}
	}
	return span{}, false
}

// addSpan marks r, which must not overlap a span, as packed in the current epoch.
func (l *layout) addSpan(r indexRange) {
	if r.count() == 0 {
		return
	}
	spans := make([]span, 0, len(l.spans)+1)
	for _, s := range l.spans {
		if s.epoch == l.epoch && s.generation == r.generation && (s.to == r.from || s.from == r.to) {
			r.from, r.to = min(r.from, s.from), max(r.to, s.to)
		} else {
			spans = append(spans, s)
		}
	}
	l.spans = append(spans, span{r, l.epoch})
	slices.SortFunc(l.spans, func(a, b span) int {
		return cmp.Or(cmp.Compare(a.generation, b.generation), cmp.Compare(a.from, b.from))
	})
}

// logRange returns the replica's entries in a generation.
func (r *replicaRecord) logRange(generation uint32) indexRange {
	switch s := &r.State; {
	case r.Known && generation == s.Generation:
		return indexRange{generation, s.Start.Index + 1, s.Last.Index + 1}
	case r.Known && generation == s.Generation+1:
		return indexRange{generation, s.Next.Start.Index + 1, s.Next.Last.Index + 1}
	}
	return indexRange{generation: generation}
}

// isLoose reports whether an entry exists and is stored under its own key.
func (r *replicaRecord) isLoose(generation uint32, index uint64) bool {
	log := r.logRange(generation)
	_, packed := r.spanAt(generation, index)
	return log.from <= index && index < log.to && !packed
}

// looseWithin returns the parts of the given ranges that are not packed.
func (l layout) looseWithin(ranges ...indexRange) (loose []indexRange) {
	packed := make([]indexRange, len(l.spans))
	for i, s := range l.spans {
		packed[i] = s.indexRange
	}
	for _, r := range ranges {
		loose = appendDifference(loose, r, packed...)
	}
	return loose
}

// looseRanges returns the loose entries of the current and next generations, in order.
func (r *replicaRecord) looseRanges() []indexRange {
	return r.looseWithin(r.logRange(r.State.Generation), r.logRange(r.State.Generation+1))
}

// appendLayout encodes l. The zero layout is omitted.
func appendLayout(b []byte, l layout) []byte {
	if l.epoch == 0 && len(l.spans) == 0 {
		return b
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(l.epoch)), uint64(len(l.spans)))
	for _, s := range l.spans {
		for _, v := range [...]uint64{uint64(s.generation), uint64(s.epoch), s.from, s.count()} {
			b = binary.AppendUvarint(b, v)
		}
	}
	return b
}

// decodeLayout decodes the result of appendLayout, which may be followed by zeros.
func decodeLayout(b []byte) (l layout, err error) {
	if len(b) == 0 {
		return l, nil
	}
	valid := true
	next := func() uint64 {
		v, n := binary.Uvarint(b)
		b, valid = b[max(n, 0):], valid && n > 0
		return v
	}
	l.epoch = uint32(next())
	for n := next(); n > 0 && valid; n-- {
		generation, epoch, from, count := uint32(next()), uint32(next()), next(), next()
		l.spans = append(l.spans, span{indexRange{generation, from, from + count}, epoch})
	}
	if !valid || slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) {
		return layout{}, fmt.Errorf("%w: replica record has an invalid layout", storage.ErrCorrupt)
	}
	return l, nil
}
