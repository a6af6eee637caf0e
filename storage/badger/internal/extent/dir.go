// Package extent stores immutable byte strings, called extents, in sequentially written files, and
// frees their space without reading or moving any data. See ADR 8.
//
// The package persists no metadata. The caller stores each [Location] in its own index, and reports
// the indexed locations with [Dir.Retain] after a restart. It relies on three invariants:
//
//   - An extent is durable before [Appender.Append] returns its location.
//   - Extents never share a block, so writing or freeing an extent cannot affect another.
//   - A location is never reused, so releasing it repeatedly is harmless.
//
// An expired file can be renamed and overwritten, which is faster than allocating blocks. A read of
// a released location can therefore return another extent's data, which the caller must detect.
package extent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// blockBytes is the alignment of extents. It is part of the stored format.
const blockBytes = 4 << 10

// Location identifies an extent.
type Location struct {
	File  uint32
	Block uint32 // file offset in units of 4 KiB
	Bytes uint32 // excluding padding
}

func (l Location) offset() int64 { return int64(l.Block) * blockBytes }

func (l Location) blocks() blockRange {
	return blockRange{from: l.Block, to: l.Block + blocksFor(int64(l.Bytes))}
}

func blocksFor(bytes int64) uint32 { return uint32((bytes + blockBytes - 1) / blockBytes) }

// Dir is a directory of extent files. It is safe for concurrent use.
type Dir struct {
	// IO, if set before the first use, schedules reclamation and erasure.
	IO *iosched.Scheduler
	// Pacer, if set before the first use, divides them into steps.
	Pacer *iosched.FreePacer

	path string

	// These serialize file creation and reclaim tasks, and are acquired before mu.
	createMu, taskMu sync.Mutex

	mu         sync.Mutex
	files      map[uint32]*file
	candidates map[uint32]*file // files that may have space to free
	lastNumber uint32           // highest file number in use or referenced
	// newest is the highest-numbered durable file. It is never deleted, so that file numbers
	// increase across restarts.
	newest   uint32
	usage    Usage
	draining bool // see Drain

	wake      chan struct{}
	cancel    context.CancelFunc // stops the reclaimer; nil until it starts
	reclaimer sync.WaitGroup
}

// file is the state of an extent file, guarded by Dir.mu.
type file struct {
	size   int64 // excludes an append in progress
	live   blockSet
	dead   int64 // allocated bytes outside live
	active bool  // an Appender may extend the file
	erased bool  // all blocks outside live are durably freed
	// reusable is true if this process has filled the file without an error, and no reclaim task
	// has selected it.
	reusable bool
	spare    int64 // stale bytes after size, while a reused file is active
}

// Usage is the disk usage of a Dir in bytes.
type Usage struct {
	Live      int64 // retained extents, including padding
	Dead      int64 // released but not yet freed
	Spare     int64 // stale data in a reused file that is not yet overwritten
	Reclaimed int64 // freed since Open
}

// Open lists the files in path, which need not exist. It modifies nothing.
func Open(path string) (*Dir, error) {
	d := &Dir{
		path:       path,
		files:      make(map[uint32]*file),
		candidates: make(map[uint32]*file),
		wake:       make(chan struct{}, 1),
	}

	paths, err := files.List(path, "*.ext")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	for _, p := range paths {
		number := files.Number(p)
		if p != d.filePath(number) {
			continue
		}
		info, err := os.Stat(p)
		if err != nil {
			return nil, err
		}
		d.files[number] = &file{size: info.Size()}
		d.newest = number
		d.lastNumber = number
	}
	return d, nil
}

func (d *Dir) filePath(number uint32) string { return filepath.Join(d.path, FileName(number)) }

// FileName returns the base name of an extent file.
func FileName(number uint32) string { return fmt.Sprintf("%08d.ext", number) }

// Retain marks an extent from an earlier run as live. It returns an error if the file is missing
// or too short. All calls must precede the first append and StartReclaimer.
func (d *Dir) Retain(l Location) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	// Reserve the number even if the file is missing. A new file with that number would reuse the
	// lost locations, and releasing them would free its live blocks.
	d.lastNumber = max(d.lastNumber, l.File)
	f := d.files[l.File]
	if f == nil {
		return fmt.Errorf("extent file %s is missing", FileName(l.File))
	}

	d.usage.Live += f.live.add(l.blocks())
	if end := l.offset() + int64(l.Bytes); end > f.size {
		return fmt.Errorf("extent file %s has %d bytes, expected at least %d", FileName(l.File), f.size, end)
	}
	return nil
}

// ReleaseUnreferenced releases all space that was not retained, such as the appends of uncommitted
// transactions. It may be called once, directly after the last call to Retain.
func (d *Dir) ReleaseUnreferenced() { d.HoldUnreferenced()() }

// HoldUnreferenced is like ReleaseUnreferenced, but protects the space from reclamation and erasure
// until the first call of release. Usage omits it in the meantime.
func (d *Dir) HoldUnreferenced() (release func()) {
	d.mu.Lock()
	defer d.mu.Unlock()

	held := make(map[uint32]blockSet)
	heldBytes := make(map[uint32]int64)
	for number, f := range d.files {
		allocated := min(f.size, files.AllocatedBytes(d.filePath(number)))
		heldBytes[number] = max(0, allocated-f.live.bytes())
		held[number] = f.live.complement(blocksFor(f.size))

		// Reclamation and erasure free only the blocks outside f.live, so these count as live until
		// they are released.
		for _, r := range held[number] {
			f.live.add(r)
		}
	}

	return sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		for number, ranges := range held {
			f := d.files[number]
			if f == nil { // It had no unreferenced space, and has expired.
				continue
			}
			for _, r := range ranges {
				f.live.remove(r)
			}
			d.addDeadLocked(number, heldBytes[number])
		}
	})
}

// Release allows the space of the extents to be freed. Later reads of them may fail or return
// other data.
func (d *Dir) Release(extents []Location) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range extents {
		if f := d.files[l.File]; f != nil {
			bytes := f.live.remove(l.blocks())
			d.usage.Live -= bytes
			d.addDeadLocked(l.File, bytes)
		}
	}
}

func (d *Dir) addDeadLocked(number uint32, bytes int64) {
	f := d.files[number]
	f.dead += bytes
	f.erased = false
	d.usage.Dead += bytes
	if f.dead > 0 || len(f.live) == 0 {
		d.candidates[number] = f
		d.WakeReclaimer()
	}
}

// Usage returns the current disk usage without performing I/O.
func (d *Dir) Usage() Usage {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.usage
}

// createFile durably creates the next file and marks it active. It reuses an expired file if
// possible.
func (d *Dir) createFile() (*os.File, uint32, error) {
	d.createMu.Lock()
	defer d.createMu.Unlock()

	if err := os.MkdirAll(d.path, 0o750); err != nil {
		return nil, 0, err
	}

	d.mu.Lock()
	d.lastNumber++
	number := d.lastNumber
	d.mu.Unlock()

	spare := d.renameExpiredFile(number)
	flags := os.O_WRONLY
	if spare == 0 {
		flags |= os.O_CREATE | os.O_EXCL
	}
	f, err := os.OpenFile(d.filePath(number), flags, 0o600)
	if err != nil {
		return nil, 0, err
	}

	// Appends sync only the data, so the name must be durable before the index refers to it. It must also be
	// durable before newest advances and the previous file can be deleted, or a restart could reuse file
	// numbers.
	if err := errors.Join(files.SyncDir(d.path), files.SyncDir(filepath.Dir(d.path))); err != nil {
		return nil, 0, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.files[number] = &file{active: true, reusable: true, spare: spare}
	d.newest = number
	d.usage.Spare += spare
	d.WakeReclaimer() // the previous file may now be deleted
	return f, number, nil
}

// renameExpiredFile gives a new number to a reusable file without live extents. It returns the size
// of the file, or 0 if no file was renamed.
func (d *Dir) renameExpiredFile(to uint32) int64 {
	// Take the file before renaming it. A reclaim task that had already opened it would punch holes in the
	// new extents.
	number, f := d.takeExpiredFile()
	if f == nil {
		return 0
	}

	err := os.Rename(d.filePath(number), d.filePath(to))
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil { // leave the file to the reclaimer
		d.files[number] = f
		d.candidates[number] = f
		f.reusable = false
		return 0
	}

	d.usage.Dead -= f.dead
	d.usage.Reclaimed += f.dead
	return f.size
}

// takeExpiredFile hides a reusable file from the reclaimer and returns it, or nil.
func (d *Dir) takeExpiredFile() (uint32, *file) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for number, f := range d.candidates {
		if f.reusable && d.isDeletableLocked(number) && f.dead <= d.maxDeadLocked() {
			delete(d.files, number)
			delete(d.candidates, number)
			return number, f
		}
	}
	return 0, nil
}
