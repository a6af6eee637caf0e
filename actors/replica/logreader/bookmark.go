package logreader

import "sync/atomic"

// bookmark maps the offset at which a store read ended to the entry index at which to resume.
// Committed entries never move, so it is valid in every later view that can read that entry.
type bookmark struct {
	offset int64
	index  uint64
	// last locates the last records of the read. A share group that takes only part of a batch
	// continues among them.
	last entryRange
}

// entryRange records that the entry at index contains the offsets [from, to).
type entryRange struct {
	index    uint64
	from, to int64
}

// bookmarks caches recent read positions, saving sequential readers a search of about ten entries.
// It is safe for concurrent use.
type bookmarks [8]atomic.Pointer[bookmark]

func (b *bookmarks) slot(offset int64) *atomic.Pointer[bookmark] {
	return &b[uint64(offset)%uint64(len(b))]
}

func (b *bookmarks) put(m *bookmark) { b.slot(m.offset).Store(m) }

// lookupIndex returns the cached entry index for offset, or 0.
func (b *bookmarks) lookupIndex(offset int64) uint64 {
	if m := b.slot(offset).Load(); m != nil && m.offset == offset {
		return m.index
	}

	for i := range b {
		if m := b[i].Load(); m != nil && m.last.from <= offset && offset < m.last.to {
			return m.last.index
		}
	}
	return 0
}
