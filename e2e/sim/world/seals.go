package world

import "github.com/troupe-mq/troupe/storage/memory"

// seal is what a committed entry is known by.
type seal struct {
	term uint64
	kind int32
	crc  uint32
}

func sealOf(s memory.EntryInfo) seal { return seal{s.Term, s.Type, s.CRC} }

// seal returns the place for the seal of an entry.
func (k *shadow) seal(index uint64) *seal {
	if n := uint64(len(k.sealed)); index >= n {
		k.sealed = append(k.sealed, make([]seal, index+1-n)...)
	}
	return &k.sealed[index]
}
