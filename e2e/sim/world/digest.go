package world

import "github.com/troupe-mq/troupe/storage/memory"

// entryDigest identifies the content of a committed entry.
type entryDigest struct {
	term uint64
	kind int32
	crc  uint32
}

func digestOf(s memory.EntryInfo) entryDigest { return entryDigest{s.Term, s.Type, s.CRC} }

// digestAt returns the slot for an entry's digest, growing the slice if necessary.
func (k *groupHistory) digestAt(index uint64) *entryDigest {
	if n := uint64(len(k.digests)); index >= n {
		k.digests = append(k.digests, make([]entryDigest, index+1-n)...)
	}
	return &k.digests[index]
}
