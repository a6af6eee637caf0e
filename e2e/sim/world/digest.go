package world

import "github.com/troupe-mq/troupe/storage/memory"

// entryDigest identifies the content of a committed entry.
type entryDigest struct {
	term uint64
	kind int32
	crc  uint32
}

func digestOf(s memory.EntryInfo) entryDigest {
	return entryDigest{term: s.Term, kind: s.Type, crc: s.CRC}
}

// digestAt returns the slot for an entry's digest, growing the slice if necessary.
func (h *groupHistory) digestAt(index uint64) *entryDigest {
	if n := uint64(len(h.digests)); index >= n {
		h.digests = append(h.digests, make([]entryDigest, index+1-n)...)
	}
	return &h.digests[index]
}
