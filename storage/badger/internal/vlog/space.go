// Package vlog frees the space of dead values in Badger's value log without reading them. It
// replaces Badger's garbage collection, which must never run on the same files (ADR 8).
//
// That collection learns of dead values only from compactions, reads each file that it frees, and
// can lose the values that follow a corrupt entry or belong to an unfinished write. The store,
// however, knows the location of every value that it deletes. This package collects these ranges,
// deletes the files without live values, and punches holes in the others. Only the last values of
// sparse files are written again.
//
// A value never changes its location, and a dead value never becomes live again. A range of a file
// is dead only if a durable transaction has released it, or if the complete index had no reference
// to it at the time of Open. A missed release therefore wastes space until the next
// Open, but loses no data.
package vlog

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// Options configures Open.
type Options struct {
	Dir       string
	FileBytes int64  // size of a full file
	MaxFiles  int    // above this number of files, NextSparse also returns half-empty files
	Version   uint64 // of the newest existing key
	IO        *iosched.Scheduler
	Pacer     *iosched.FreePacer
	Remove    func(file uint32) error // closes and deletes a sealed file
}

// Value locates a value log entry. The zero value locates nothing.
type Value struct {
	File uint32
	Range
	Version uint64 // of the key that refers to the entry
}

// Space tracks the dead ranges of all value log files. It is safe for concurrent use.
type Space struct {
	options   Options
	firstNew  uint32 // the active file at the time of Open
	reclaimed atomic.Uint64

	releaseMu sync.Mutex // never held during I/O
	released  []Value

	mu            sync.Mutex // held during the I/O on one file; acquired before releaseMu
	files         map[uint32]*file
	active        uint32
	indexComplete bool // see ReleaseUnreferenced
}

// file is the state of one value log file.
type file struct {
	length uint32 // math.MaxUint32 until the file is sealed
	gaps   []gap  // sorted and not adjacent
	live   int64  // bytes outside the gaps

	sealed       bool
	unreferenced []gap // dead if the index is complete
	// references is nil unless keys refer to overlapping ranges, because the file has the number of a lost
	// file. The deletion of one key then does not prove that its range is dead.
	references []Range

	unfreed               int64     // bytes that died since holes were last punched
	firstDeath, lastDeath time.Time // of the unfreed bytes
	wasted                int64     // dead bytes that remained allocated after punching
	nextRelocation        time.Time
}

// addGaps adds dead ranges, which may already be known.
func (f *file) addGaps(gaps []gap, now time.Time) {
	for _, g := range gaps {
		if g.state != allocated {
			continue
		}
		if f.unfreed == 0 {
			f.firstDeath = now
		}
		f.unfreed += g.bytes()
		f.lastDeath = now
	}

	f.gaps = coalesce(append(f.gaps, gaps...), f.length)
	f.live = max(int64(f.length)-headerBytes, 0)
	for _, g := range f.gaps {
		f.live -= g.bytes()
	}
}

// release adds the ranges of deleted keys.
func (f *file) release(gaps []gap, now time.Time) {
	if f.references == nil {
		f.addGaps(gaps, now)
		return
	}

	for _, g := range gaps {
		if i := slices.Index(f.references, g.Range); i >= 0 {
			f.references = slices.Delete(f.references, i, i+1)
		}
	}
	unreferenced, _ := complement(f.references, f.length)
	f.unreferenced = gapsOf(unreferenced, nil)
}

// rangesFrom returns the gaps that have reached a state.
func (f *file) rangesFrom(state gapState) (ranges []Range) {
	for _, g := range f.gaps {
		if g.state >= state {
			ranges = append(ranges, g.Range)
		}
	}
	return ranges
}

// Open lists the files of a database that is open but has not been written. Until Load, the
// caller may use only Release, IsLost and Reclaimed.
func Open(o Options) (*Space, error) {
	lengths, err := files.ListValueLogs(o.Dir)
	if err != nil {
		return nil, err
	}

	s := &Space{options: o, files: make(map[uint32]*file, len(lengths))}
	for number, length := range lengths {
		s.files[number] = &file{length: uint32(length), live: max(length-headerBytes, 0), sealed: true}
		s.active = max(s.active, number)
	}

	// The length of the active file is not final. updateLocked records it once Badger has sealed
	// the file.
	s.firstNew = s.active
	delete(s.files, s.active)
	return s, nil
}

// Reclaimed returns the disk space freed since Open, in bytes.
func (s *Space) Reclaimed() uint64 { return s.reclaimed.Load() }

// Release records that a durable transaction has deleted or overwritten values. It never waits for
// I/O.
func (s *Space) Release(values []Value) {
	s.releaseMu.Lock()
	defer s.releaseMu.Unlock()
	for _, v := range values {
		if !s.IsLost(v) {
			s.released = append(s.released, v)
		}
	}
}

// IsLost reports whether an old key refers to a file that Badger has created since it was opened.
// The value was then in a lost file with the same number.
func (s *Space) IsLost(v Value) bool { return v.File >= s.firstNew && v.Version <= s.options.Version }

// Load takes the ranges to which the index referred at the time of Open, by file number and in any
// order. erased is the optional result of an earlier Erase; it never makes a range dead.
func (s *Space) Load(referenced, erased map[uint32][]Range) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for number, f := range s.files {
		unreferenced, overlap := complement(referenced[number], f.length)
		zeros := erased[number]
		if s.lacksHoles(number, zeros) {
			zeros = nil
		}

		f.unreferenced = gapsOf(unreferenced, zeros)
		if overlap {
			f.references = referenced[number]
		}
	}
}

// lacksHoles reports whether the erased ranges of a file occupy disk space, for example after a
// copy that did not preserve holes. They must then be freed again. The caller must hold s.mu.
func (s *Space) lacksHoles(number uint32, erased []Range) bool {
	var holeBytes int64
	for _, r := range erased {
		holeBytes += max(r.wholePages().bytes(), 0)
	}
	if holeBytes == 0 {
		return false
	}

	// The margin covers the file system's own metadata.
	expected := int64(s.files[number].length) - holeBytes
	return files.AllocatedBytes(s.path(number)) > expected+minPunchBytes
}

// ReleaseUnreferenced declares that the index lacked no key whose value is still needed.
func (s *Space) ReleaseUnreferenced() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.indexComplete = true
}

// gapsOf converts dead ranges to gaps, given the sorted ranges that contain only zeros.
func gapsOf(dead, zeros []Range) []gap {
	gaps := make([]gap, len(dead))
	for i, r := range dead {
		gaps[i].Range = r

		// Only an exact match counts. A range that has grown since its erasure also contains values
		// that were never erased.
		if at, ok := slices.BinarySearchFunc(zeros, r, compareRanges); ok && zeros[at] == r {
			gaps[i].state = erased
		}
	}
	return gaps
}

// updateLocked applies the releases, and detects the files that Badger has sealed.
func (s *Space) updateLocked(now time.Time) error {
	s.releaseMu.Lock()
	released := s.released
	s.released = nil
	s.releaseMu.Unlock()

	gaps := make(map[uint32][]gap)
	for _, v := range released {
		gaps[v.File] = append(gaps[v.File], gap{Range: v.Range})
	}
	for number := range gaps {
		if f := s.fileLocked(number); f != nil {
			f.release(gaps[number], now)
		}
	}

	for _, f := range s.files {
		if s.indexComplete && len(f.unreferenced) > 0 {
			f.addGaps(f.unreferenced, now)
			f.unreferenced = nil
		}
	}

	// Badger truncates a file to its final length before it creates the successor.
	for ; ; s.active++ {
		if _, err := os.Stat(s.path(s.active + 1)); errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil {
			return err
		}

		info, err := os.Stat(s.path(s.active))
		if err != nil {
			return err
		}
		f := s.fileLocked(s.active)
		f.length = uint32(info.Size())
		f.sealed = true
		f.addGaps(nil, now)
	}
}

// fileLocked returns the state of a file, or nil if it has been deleted.
func (s *Space) fileLocked(number uint32) *file {
	if s.files[number] == nil && number >= s.active {
		s.files[number] = &file{length: math.MaxUint32}
	}
	return s.files[number]
}

func (s *Space) path(number uint32) string { return files.ValueLogPath(s.options.Dir, number) }
