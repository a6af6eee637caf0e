package files

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// Stretch is a part of a file of the value log, in whole pages; the zero value is none.
type Stretch struct {
	File     uint32
	From, To int64 // bytes
}

// Evictor takes out of the kernel's cache what nobody is expected to read: with three replicas
// that is two thirds of all that a node writes. The cache then reaches three times as far back for
// those who do read, and the next Write gets the pages that were given back, for which neither the
// kernel nor the host of a virtual machine has to find memory. Only what is synced goes, and it is
// read from the disk like anything else that is not cached. See docs/adr/0060. It is owned by the
// writer of the store.
type Evictor struct {
	dir     string
	db      *badger.DB
	waiting []Stretch // oldest first
	bytes   int64     // of them
}

// NewEvictor evicts of the value log of a database, which lies in a directory.
func NewEvictor(dir string, db *badger.DB) *Evictor { return &Evictor{dir: dir, db: db} }

// ColdBytes is how much of the newest that is cold stays cached. A follower that is late with
// applying reads its entries again, and so does one that has just begun to lead.
const ColdBytes = 32 << 20

// Add takes a stretch that is synced, and evicts those that are not among the newest any more.
// Unless the stretch is empty nobody writes to the value log meanwhile: Badger moves the map of the
// newest file without a lock, and the old address may be that of other memory by then.
func (e *Evictor) Add(s Stretch) {
	if s.From >= s.To {
		return
	}
	e.waiting, e.bytes = append(e.waiting, s), e.bytes+s.To-s.From
	for e.bytes > ColdBytes {
		oldest := e.waiting[0]
		e.waiting, e.bytes = e.waiting[1:], e.bytes-(oldest.To-oldest.From)
		e.evict(oldest)
	}
}

// evict is advice: what fails leaves the pages where they are.
func (e *Evictor) evict(s Stretch) {
	// the kernel keeps what is mapped; the file may have been cut or deleted since
	compat.WithMapping(e.db, s.File, func(file []byte) {
		page, size := int64(os.Getpagesize()), int64(len(file))
		empty(file[min(s.From/page*page, size):min(s.To, size)])
	})
	f, err := os.Open(filepath.Join(e.dir, fmt.Sprintf(kinds[valueLog], s.File)))
	if err != nil {
		return
	}
	defer f.Close()
	uncache(f, s.From, s.To-s.From)
}
