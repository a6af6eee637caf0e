package extent

import (
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

// MaxCachedColdBytes is the amount of recent cold data that stays in the page cache, for followers
// that lag in applying entries and for newly elected leaders. See ADR 8.
const MaxCachedColdBytes = 32 << 20

// Source provides the contents of a new extent.
type Source struct {
	// Parts are concatenated without a copy. There must be fewer than 1,024, with at least one byte
	// in total.
	Parts [][]byte
	Cold  bool // the extent need not stay in the page cache
}

var padding [blockBytes]byte

// Appender writes extents to its own sequence of files. It never extends a file after a failure or
// a restart, because the page cache may then differ from the disk (ADR 7). It is safe for
// concurrent use.
type Appender struct {
	dir       *Dir
	fileBytes int64

	mu     sync.Mutex // guards the following fields; held during an append
	file   *os.File   // nil until the next append
	number uint32
	end    uint32 // first unused block

	cold      []Location // cached cold extents, oldest first
	coldBytes int64
}

// NewAppender returns an Appender that starts a new file after fileBytes. The caller must close it.
func (d *Dir) NewAppender(fileBytes int64) *Appender { return &Appender{dir: d, fileBytes: fileBytes} }

// Append writes one extent per source with a single sync, and returns their locations in order.
// The extents are live until they are released.
func (a *Appender) Append(sources []Source) (locations []Location, err error) {
	if len(sources) == 0 {
		return nil, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.file == nil {
		if a.file, a.number, err = a.dir.createFile(); err != nil {
			return nil, fmt.Errorf("create extent file: %w", err)
		}
		a.end = 0
	}
	from := a.end
	locations, err = a.writeAndSync(sources)
	// Record the append before Close, which counts the remaining spare bytes as dead and allows a file
	// without live blocks to be deleted.
	a.dir.recordAppend(a.number, blockRange{from, a.end}, err == nil)
	if err != nil || int64(a.end)*blockBytes >= a.fileBytes {
		a.closeLocked()
	}
	if err != nil {
		return nil, fmt.Errorf("append to extent file: %w", err)
	}
	for i, l := range locations {
		if sources[i].Cold {
			a.cold, a.coldBytes = append(a.cold, l), a.coldBytes+int64(l.Bytes)
		}
	}
	a.evictCold()
	return locations, nil
}

// writeAndSync uses one system call per extent, so that extents do not share a page cache folio and
// can be evicted individually.
func (a *Appender) writeAndSync(sources []Source) ([]Location, error) {
	locations := make([]Location, len(sources))
	for i, source := range sources {
		l := Location{File: a.number, Block: a.end}
		for _, part := range source.Parts {
			l.Bytes += uint32(len(part))
		}
		locations[i], a.end = l, l.blocks().to
		parts := append(slices.Clip(source.Parts), padding[:l.blocks().bytes()-int64(l.Bytes)])
		if err := writeParts(a.file, parts, l); err != nil {
			return nil, err
		}
	}
	if err := syncData(a.file); err != nil {
		return nil, err
	}
	// Writes to a deleted file succeed, but readers open the file by name.
	_, err := os.Stat(a.dir.filePath(a.number))
	return locations, err
}

// recordAppend updates the size and live blocks together, so that the reclaimer never mistakes new
// blocks for a gap.
func (d *Dir) recordAppend(number uint32, written blockRange, durable bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.files[number]
	f.size = int64(written.to) * blockBytes
	overwritten := min(f.spare, written.bytes())
	f.spare -= overwritten
	d.usage.Spare -= overwritten
	f.reusable = f.reusable && durable
	if durable {
		d.usage.Live += f.live.add(written)
	} else {
		d.addDeadLocked(number, written.bytes())
	}
}

// evictCold drops the oldest cold extents from the page cache, ignoring errors.
func (a *Appender) evictCold() {
	r := a.dir.NewReader()
	defer r.Close()
	for a.coldBytes > MaxCachedColdBytes {
		l := a.cold[0]
		a.cold, a.coldBytes = a.cold[1:], a.coldBytes-int64(l.Bytes)
		if r.open(l.File) == nil {
			files.EvictRange(r.file, l.offset(), l.blocks().bytes())
		}
	}
}

// Close seals the current file. A later append starts a new file.
func (a *Appender) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closeLocked()
}

func (a *Appender) closeLocked() {
	if a.file == nil {
		return
	}
	_ = a.file.Close() // all returned extents are synced
	a.file = nil
	a.dir.mu.Lock()
	defer a.dir.mu.Unlock()
	f := a.dir.files[a.number]
	a.dir.usage.Spare -= f.spare
	a.dir.addDeadLocked(a.number, f.spare)
	f.active = false
	f.size += f.spare
	f.spare = 0
	f.reusable = f.reusable && f.size >= a.fileBytes
	a.dir.WakeReclaimer()
}

// ReleaseSpare seals the current file if it contains stale data, so that the data can be freed.
func (a *Appender) ReleaseSpare() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.dir.Usage().Spare > 0 {
		a.closeLocked()
	}
}
