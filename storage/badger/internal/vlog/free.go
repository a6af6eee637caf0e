package vlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// Holes are punched after a delay, because deleting an entirely dead file is much cheaper.
const (
	// QuietPeriod is the time without further deaths after which a file gets holes.
	QuietPeriod = 15 * time.Second
	// maxPunchDelay applies to a file whose values die continuously.
	maxPunchDelay = 3 * time.Minute
	// minPunchBytes is the amount of dead data in a file that can wait for erasure.
	minPunchBytes = 64 << 10
	// No delay applies to the unfreed bytes that exceed one file plus 1/unfreedDivisor of the live bytes.
	unfreedDivisor = 5

	pageBytes = 4 << 10
)

// Relocation writes live values again, so it is limited to files with few of them.
const (
	// A file is nearly empty below 1/sparseDivisor of the full size. maxSparseFiles of them are tolerated.
	sparseDivisor  = 32
	maxSparseFiles = 8
	// relocationRetryDelay applies to a file that remains after its relocation.
	relocationRetryDelay = 10 * time.Minute
)

// Free deletes the sealed files without live values, and punches the holes that are due, or all holes
// if urgent is true. It continues after an error, and returns the first. It does not sync: if a power
// loss reverts its work, the next Load finds the ranges again.
func (s *Space) Free(ctx context.Context, now time.Time, urgent bool) error {
	s.mu.Lock()
	err := s.updateLocked(now)
	due := s.dueFilesLocked(now, urgent)
	s.mu.Unlock()

	for _, number := range due {
		err = cmp.Or(err, s.advanceFile(ctx, number, punched))
	}
	return err
}

// dueFilesLocked returns the files to delete or punch, with the fewest live bytes first.
func (s *Space) dueFilesLocked(now time.Time, urgent bool) (due []uint32) {
	var waiting []uint32
	excess := -s.options.FileBytes
	for number, f := range s.files {
		if !f.sealed {
			continue
		}

		excess -= f.live / unfreedDivisor
		switch {
		case f.live == 0 || (urgent && f.unfreed > 0):
			due = append(due, number)
		case f.unfreed < minPunchBytes:
			// So little dead data can wait for erasure.
		case now.Sub(f.lastDeath) >= QuietPeriod || now.Sub(f.firstDeath) >= maxPunchDelay:
			due = append(due, number)
		default:
			waiting = append(waiting, number)
			excess += f.unfreed
		}
	}

	slices.SortFunc(waiting, func(a, b uint32) int { return cmp.Compare(s.files[b].unfreed, s.files[a].unfreed) })
	for ; excess > 0; waiting = waiting[1:] {
		due = append(due, waiting[0])
		excess -= s.files[waiting[0]].unfreed
	}

	slices.SortFunc(due, func(a, b uint32) int { return cmp.Compare(s.files[a].live, s.files[b].live) })
	return due
}

// Erase durably replaces the dead ranges of all sealed files with zeros, and returns the erased ranges
// by file number. It accesses only the gaps that have changed since their last erasure. It continues
// after an error, and returns the first.
func (s *Space) Erase(ctx context.Context, now time.Time) (map[uint32][]Range, error) {
	var numbers []uint32
	s.mu.Lock()
	err := s.updateLocked(now)
	for number, f := range s.files {
		if f.sealed && slices.ContainsFunc(f.gaps, func(g gap) bool { return g.state < erased }) {
			numbers = append(numbers, number)
		}
	}
	s.mu.Unlock()

	for _, number := range numbers {
		err = cmp.Or(err, s.advanceFile(ctx, number, erased))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	zeros := make(map[uint32][]Range)
	for number, f := range s.files {
		if ranges := f.rangesFrom(erased); ranges != nil {
			zeros[number] = ranges
		}
	}
	return zeros, cmp.Or(err, files.SyncDir(s.options.Dir)) // also covers the files that Free has deleted
}

// advanceFile deletes a file if it has no live values. Otherwise it advances all gaps to a state.
func (s *Space) advanceFile(ctx context.Context, number uint32, state gapState) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	f := s.files[number]
	path := s.path(number)
	if f == nil || ctx.Err() != nil {
		return ctx.Err()
	}

	before := files.AllocatedBytes(path)
	if f.live == 0 {
		// Deletion would free all blocks in one step. It frees any that remain after an error.
		if before > iosched.FreeStepBytes {
			_ = s.advanceGaps(ctx, path, f.gaps, punched)
		}
		err = s.options.Remove(number)
	} else {
		err = s.advanceGaps(ctx, path, f.gaps, state)
	}

	after := files.AllocatedBytes(path)
	s.reclaimed.Add(uint64(max(before-after, 0)))
	if err != nil {
		return fmt.Errorf("free dead values in value log file %06d: %w", number, err)
	}

	f.unfreed = 0
	f.wasted = after - f.live
	if f.live == 0 {
		delete(s.files, number)
	}
	return nil
}

func (s *Space) advanceGaps(ctx context.Context, path string, gaps []gap, state gapState) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	free := s.punchPages
	if state == erased {
		free = s.zeroRange
	}

	for _, g := range gaps {
		if g.state >= state {
			continue
		}
		if err := cmp.Or(free(ctx, f, g.Range), ctx.Err()); err != nil {
			return err
		}
	}

	// Change the states only after the sync. If it fails, the zeros may exist only in the page cache.
	if state == erased {
		if err := s.options.IO.Do(iosched.Maintenance, iosched.MaxBytes, f.Sync); err != nil {
			return err
		}
	}

	for i := range gaps {
		gaps[i].state = max(gaps[i].state, state)
	}
	return nil
}

// punchHole is replaced by tests.
var punchHole = files.PunchHole

func (s *Space) punch(ctx context.Context, f *os.File, r Range) error {
	return s.options.Pacer.Free(ctx, int64(r.From), int64(r.To), func(offset, n int64) error {
		return s.options.IO.Do(iosched.Maintenance, pageBytes, func() error { return punchHole(f, offset, n) })
	})
}

// punchPages frees the whole pages in r, which neither reads nor writes data.
func (s *Space) punchPages(ctx context.Context, f *os.File, r Range) error {
	pages := r.wholePages()
	if pages.bytes() <= 0 {
		return nil
	}
	if err := s.punch(ctx, f, pages); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}

// zeroRange replaces r with a hole, or else overwrites it.
func (s *Space) zeroRange(ctx context.Context, f *os.File, r Range) (err error) {
	if s.punch(ctx, f, r) == nil { // the kernel zeroes partial pages
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}

	zeros := make([]byte, min(r.bytes(), iosched.MaxBytes))
	for ; r.From < r.To && err == nil; r.From += uint32(len(zeros)) {
		zeros = zeros[:min(r.bytes(), iosched.MaxBytes)]
		err = s.options.IO.Do(iosched.Maintenance, len(zeros), func() error {
			_, err := f.WriteAt(zeros, int64(r.From))
			return err
		})
	}
	return err
}

// NextSparse returns a file whose remaining values should be relocated, and their ranges. Each range
// consists of whole entries. live is empty if no file qualifies, as of the last call of Free.
func (s *Space) NextSparse(now time.Time) (number uint32, live []Range) {
	s.mu.Lock()
	defer s.mu.Unlock()

	var best *file
	limit := s.relocationLimitLocked()
	minWaste := s.options.FileBytes / sparseDivisor
	for n, f := range s.files {
		// Unreferenced ranges that are still held back would count as live, and need not consist of
		// valid entries. While values are still dying, the file may become empty without a
		// relocation.
		settled := f.sealed && len(f.unreferenced) == 0 && now.Sub(f.lastDeath) >= QuietPeriod
		if !settled || now.Before(f.nextRelocation) {
			continue
		}

		sparse := f.live < limit
		wasteful := f.wasted >= max(f.live, minWaste)
		if (sparse || wasteful) && (best == nil || f.live < best.live) {
			number, best = n, f
		}
	}

	if best == nil {
		return 0, nil
	}

	best.nextRelocation = now.Add(relocationRetryDelay)
	live, _ = complement(best.rangesFrom(allocated), best.length)
	return number, live
}

// relocationLimitLocked returns the live bytes below which a file is relocated to reduce the number
// of files.
func (s *Space) relocationLimitLocked() int64 {
	if len(s.files) > s.options.MaxFiles {
		return s.options.FileBytes / 2
	}

	limit := s.options.FileBytes / sparseDivisor
	sparse := 0
	for _, f := range s.files {
		if f.sealed && f.live < limit {
			sparse++
		}
	}

	if sparse <= maxSparseFiles {
		return 0
	}
	return limit
}
