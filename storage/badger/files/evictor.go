package files

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// PageRange is a page-aligned range of a value log file. The zero value is empty.
type PageRange struct {
	File     uint32
	From, To int64 // bytes
}

// Evictor drops follower writes from the page cache. With three replicas these are two thirds of a
// node's writes, so the cache holds three times as much history for consumers. Later writes also
// reuse the freed pages, which avoids memory allocation in the kernel and hypervisor. Only synced
// data is evicted, and it remains readable from disk. See ADR 60. An Evictor is owned by the
// store's writer.
type Evictor struct {
	dir     string
	db      *badger.DB
	pending []PageRange // oldest first
	bytes   int64       // total size of pending
}

// NewEvictor returns an Evictor for the value log of db, stored in dir.
func NewEvictor(dir string, db *badger.DB) *Evictor { return &Evictor{dir: dir, db: db} }

// MaxCachedColdBytes is the amount of recent cold data that stays cached, for followers that lag in
// applying entries and for newly elected leaders.
const MaxCachedColdBytes = 32 << 20

// Add queues a synced range and evicts the oldest ranges beyond MaxCachedColdBytes. Unless s is
// empty, it must not run concurrently with value log writes: Badger remaps the active file without
// a lock, and the old address could refer to unrelated memory.
func (e *Evictor) Add(s PageRange) {
	if s.From >= s.To {
		return
	}
	e.pending, e.bytes = append(e.pending, s), e.bytes+s.To-s.From
	for e.bytes > MaxCachedColdBytes {
		oldest := e.pending[0]
		e.pending, e.bytes = e.pending[1:], e.bytes-(oldest.To-oldest.From)
		e.evict(oldest)
	}
}

// evict drops a range from the page cache, ignoring errors.
func (e *Evictor) evict(s PageRange) {
	// Mapped pages cannot be evicted, so release them first. The file may have been truncated or
	// deleted.
	compat.WithMapping(e.db, s.File, func(file []byte) {
		page, size := int64(os.Getpagesize()), int64(len(file))
		releasePages(file[min(s.From/page*page, size):min(s.To, size)])
	})
	f, err := os.Open(filepath.Join(e.dir, fmt.Sprintf(nameFormats[valueLog], s.File)))
	if err != nil {
		return
	}
	defer f.Close()
	evictRange(f, s.From, s.To-s.From)
}
