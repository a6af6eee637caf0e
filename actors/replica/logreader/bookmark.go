package logreader

import "sync/atomic"

// bookmark maps an offset to the entry index at which a store read of it starts.
// Committed entries never move, so it is valid in every later view that can read that entry.
type bookmark struct {
	offset int64
	index  uint64
}

// bookmarks caches recent read positions, saving sequential readers a search of about ten entries.
// It is safe for concurrent use.
type bookmarks struct {
	slots [8]atomic.Pointer[readRange]
	next  atomic.Uint32 // selects the slot of the next new reader
}

// readRange is a reader's last read. A fetch that waits for more records repeats it from the start.
type readRange struct{ start, end bookmark }

// record stores r in place of the reader's previous read, so that a fast reader does not evict the
// bookmarks of slower readers.
func (b *bookmarks) record(r readRange) {
	slot, _ := b.find(r.start.offset)
	if slot < 0 {
		slot = int(b.next.Add(1) % uint32(len(b.slots)))
	}
	b.slots[slot].Store(&r)
}

// find returns the slot and the entry index for offset, or -1 and 0.
func (b *bookmarks) find(offset int64) (slot int, index uint64) {
	for i := range b.slots {
		switch r := b.slots[i].Load(); {
		case r == nil:
		case r.end.offset == offset:
			return i, r.end.index
		case r.start.offset == offset:
			return i, r.start.index
		}
	}
	return -1, 0
}
