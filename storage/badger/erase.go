package badger

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// Space reclamation tolerates dead data indefinitely. Erasure removes it regardless of its amount
// (invariant 21, ADR 8). It overwrites dead values in place: forcing GC would mix the surviving
// values with new data, and so move them again in every pass.
const (
	erasureName = "ERASURE"
	// erasurePollInterval is the time between the transactions that commit an erasure's
	// maintenance.
	erasurePollInterval = 50 * time.Millisecond
	// maxErasureRanges limits the live values whose locations are held in memory, at 8 bytes each.
	maxErasureRanges = 2 << 20
	// maxShortFiles is the number of value log files below half of the full size at which GC
	// combines them.
	maxShortFiles = 8
)

// erasureRecord is the content of the ERASURE file. Without it, the next pass checks all files.
type erasureRecord struct {
	Started time.Time `json:"started"` // of the last complete pass
	// LiveBytes has the referenced bytes of each sealed value log file at that time. They can only
	// decrease.
	LiveBytes map[uint32]int64 `json:"live_bytes"`
}

func readErasureRecord(dir string) (r erasureRecord) {
	value, _ := os.ReadFile(filepath.Join(dir, erasureName)) // a partial value fails to unseal
	if body, err := unsealValue(value); err != nil || json.Unmarshal(body, &r) != nil {
		return erasureRecord{}
	}
	return r
}

// LastErasure returns the time passed to the last successful Erase, also of an earlier process, or
// the zero time.
func (s *Store) LastErasure() time.Time { return readErasureRecord(s.options.Dir).Started }

// Erase removes all entries and checkpoints that are currently obsolete from the store's files,
// except those of suspect replicas. It then records started, which is the time before which all
// deletions were committed. commit must make the writer commit a transaction, which may be empty.
//
// Reads and writes may run concurrently, but Close and other calls of Erase must not. Value log GC
// waits. After an error, the store remains usable.
func (s *Store) Erase(ctx context.Context, started time.Time, commit func() error) error {
	if err := s.awaitIndex(ctx); err != nil {
		return err
	}
	// GC could otherwise move a deleted value to a file that this pass does not cover.
	s.reclaim.rewriting.Lock()
	defer s.reclaim.rewriting.Unlock()
	var rewriteErr error // owned by the maintenance job until done is closed
	for done := s.queueErasure(&rewriteErr); done != nil; {
		select {
		case <-done:
			done = nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(erasurePollInterval):
			if err := commit(); err != nil {
				return err
			}
		}
	}
	// Only sealed files are erased, and the active file can contain deleted values. The next transaction
	// completes the seal, so it must precede eraseValueLog.
	s.writer.Lock()
	compat.SealValueLog(s.db)
	s.writer.Unlock()
	if err := commit(); err != nil {
		return err
	}
	defer s.combineShortFiles()
	if err := errors.Join(s.eraseValueLog(ctx), s.eraseExtents(ctx), rewriteErr); err != nil {
		return err
	}
	// Record the pass only after the overwrites are durable. Later passes skip files whose live bytes match
	// the record, so they would not repeat an overwrite that a crash had reverted.
	body, err := json.Marshal(erasureRecord{started, s.reclaim.erased})
	if err != nil {
		return err
	}
	return replaceFile(filepath.Join(s.options.Dir, erasureName), sealValue(append(newValueBuffer(0), body...)))
}

// queueErasure schedules a rewrite of the packs at both ends of each span, which can contain
// trimmed or truncated entries. The result is closed when these and all earlier deletions are
// committed.
func (s *Store) queueErasure(firstErr *error) <-chan struct{} {
	s.writer.Lock()
	defer s.writer.Unlock()
	queue, done := &s.maintenance.queued.required, make(chan struct{})
	for r, h := range s.records {
		if h.Suspect {
			continue
		}
		for _, live := range h.spans {
			for _, index := range [...]uint64{live.from, live.to - 1} {
				*queue = append(*queue, func(j *maintenanceJob) bool {
					edge := span{indexRange{live.generation, index, index + 1}, live.epoch}
					*firstErr = cmp.Or(*firstErr, s.rewritePacks(j, r, edge))
					return true
				})
			}
		}
	}
	// A pack that became obsolete before its rewrite has a later deletion task, so the queue is
	// drained twice.
	s.afterQueuedTasks(func() { s.afterQueuedTasks(func() { close(done) }) })
	s.startMaintenance()
	return done
}

// afterQueuedTasks makes the writer call f when the required tasks queued so far are committed.
func (s *Store) afterQueuedTasks(f func()) {
	s.maintenance.queued.required = append(s.maintenance.queued.required, func(j *maintenanceJob) bool {
		j.onCommit = append(j.onCommit, f)
		return true
	})
}

// eraseExtents frees all dead extents. During the first round, the writer can start to reuse a
// file. After it, only files that expired later are reusable.
func (s *Store) eraseExtents(ctx context.Context) error {
	if err := s.extents.dir.Erase(ctx); err != nil {
		return err
	}
	s.writer.Lock()
	s.extents.appender.ReleaseSpare()
	s.writer.Unlock()
	return s.extents.dir.Erase(ctx)
}

// eraseValueLog overwrites the dead values of all sealed files. The caller must hold
// s.reclaim.rewriting.
func (s *Store) eraseValueLog(ctx context.Context) error {
	// List the files before scanning the index. A file that is sealed later can contain values that the scan
	// did not see, which would be treated as dead.
	lengths, err := s.sealedValueLogs()
	if err != nil || len(lengths) == 0 {
		return err
	}
	liveBytes, counts := make(map[uint32]int64, len(lengths)), make(map[uint32]int)
	for file := range lengths {
		liveBytes[file] = 0
	}
	err = s.scanValuePointers(ctx, func(p compat.ValuePointer) {
		if _, sealed := lengths[p.File]; sealed {
			liveBytes[p.File] += int64(p.Length)
			counts[p.File]++
		}
	})
	if s.reclaim.erased == nil {
		s.reclaim.erased = readErasureRecord(s.options.Dir).LiveBytes
	}
	pending := slices.DeleteFunc(slices.Sorted(maps.Keys(lengths)), func(file uint32) bool {
		before, known := s.reclaim.erased[file]
		return known && before == liveBytes[file] || logHeaderBytes+liveBytes[file] == lengths[file]
	})
	for err == nil && len(pending) > 0 {
		batch := make(map[uint32][]files.Range)
		for total := 0; total < maxErasureRanges && len(pending) > 0; pending = pending[1:] {
			batch[pending[0]], total = make([]files.Range, 0, counts[pending[0]]+1), total+counts[pending[0]]
		}
		err = s.eraseFiles(ctx, batch)
	}
	if err == nil {
		s.reclaim.erased = liveBytes
	}
	return err
}

// sealedValueLogs returns the lengths of the files that have a durable successor. All their live
// values are indexed.
func (s *Store) sealedValueLogs() (map[uint32]int64, error) {
	s.writer.Lock()
	defer s.writer.Unlock()
	lengths, err := files.ListValueLogs(s.options.Dir)
	if err != nil || len(lengths) == 0 {
		return nil, err
	}
	delete(lengths, slices.Max(slices.Collect(maps.Keys(lengths))))
	return lengths, errors.Join(s.checkWritable(), files.SyncDir(s.options.Dir)) // Badger has synced the new file
}

// eraseFiles collects the live values of the given files, and overwrites all others.
func (s *Store) eraseFiles(ctx context.Context, live map[uint32][]files.Range) error {
	err := s.scanValuePointers(ctx, func(p compat.ValuePointer) {
		if ranges, ok := live[p.File]; ok {
			live[p.File] = append(ranges, files.Range{From: p.Offset, To: p.Offset + p.Length})
		}
	})
	if err != nil {
		return err
	}
	for file, ranges := range live {
		// An open iterator can delay the deletion of a file until after GC.
		fileErr := files.EraseDeadValues(ctx, files.ValueLogPath(s.options.Dir, file), ranges)
		if !errors.Is(fileErr, fs.ErrNotExist) {
			err = cmp.Or(err, fileErr)
		}
	}
	return err
}

// scanValuePointers calls f for each referenced value. Badger's iterators silently stop at a
// corrupt table block, so it fails unless the scan finds every indexed byte and the last key.
func (s *Store) scanValuePointers(ctx context.Context, f func(compat.ValuePointer)) error {
	var found sizeTracker
	// The writer must not let compactions discard this version until the iterator is open.
	s.writer.Lock()
	unlock := sync.OnceFunc(s.writer.Unlock)
	defer unlock()
	want, complete := s.sizes.inBadger, false
	err := s.view(s.version, func(txn *badger.Txn) error {
		return scanKeys(txn, nil, nil, func(item *badger.Item) bool {
			unlock()
			if p, ok := compat.ValuePointerOf(item); ok {
				f(p)
			}
			if item.Key()[0] == 'L' {
				p, _ := decodePackRef(item) // an invalid pack has no size
				found.addPack(p, 1)
			}
			complete = complete || item.Key()[0] == versionKey[0]
			return ctx.Err() == nil
		})
	})
	unlock()
	if err != nil || ctx.Err() != nil {
		return cmp.Or(err, ctx.Err())
	}
	if !complete || found.inBadger < want {
		return fmt.Errorf("the index has %d of %d stored bytes; run troupe storage verify", found.inBadger, want)
	}
	_, err = s.CheckTables()
	return errors.Join(err, s.checkWritable())
}

// combineShortFiles makes GC collect the files that were sealed early, which bounds the number of
// files.
func (s *Store) combineShortFiles() {
	lengths, _ := s.sealedValueLogs() // after an error, the next pass combines the files
	maps.DeleteFunc(lengths, func(_ uint32, length int64) bool { return length >= s.options.ValueLogBytes/2 })
	if len(lengths) < maxShortFiles || s.spareBytes() < s.options.ValueLogBytes {
		return
	}
	for file := range lengths {
		compat.SetDiscardBytes(s.db, file, s.options.ValueLogBytes) // GC selects the highest count
	}
	s.reclaim.retryNeeded.Store(true)
}
