package badger

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/badger/internal/vlog"
)

// Space reclamation tolerates some dead data indefinitely. Erasure removes it regardless of its
// amount (invariant 21, ADR 8).
//
// Forcing Badger's garbage collection would move the surviving values next to new, short-lived
// ones, so every pass would rewrite all long-lived data. A pass instead leaves live values in
// place. It rewrites only the packs that contain both deleted and retained entries, and then
// replaces the dead ranges of the value log and the extent files with holes or zeros. The LSM tree
// needs no erasure, because it holds no entries (see appendPacks).

const (
	erasureName = "ERASURE"
	// erasurePollInterval is the time between the transactions that commit an erasure's
	// maintenance.
	erasurePollInterval = 50 * time.Millisecond
)

// erasureRecord is the content of the ERASURE file. Without it, the next pass erases all dead ranges
// again.
type erasureRecord struct {
	Started time.Time `json:"started"` // of the last complete pass
	// Erased has the erased ranges of each value log file, as pairs of 4-byte big-endian offsets.
	Erased map[uint32][]byte `json:"erased"`
}

func newErasureRecord(started time.Time, erased map[uint32][]vlog.Range) erasureRecord {
	order := binary.BigEndian
	record := erasureRecord{Started: started, Erased: make(map[uint32][]byte)}
	for file, ranges := range erased {
		for _, r := range ranges {
			record.Erased[file] = order.AppendUint32(order.AppendUint32(record.Erased[file], r.From), r.To)
		}
	}
	return record
}

func (r erasureRecord) ranges() map[uint32][]vlog.Range {
	order := binary.BigEndian
	erased := make(map[uint32][]vlog.Range)
	for file, b := range r.Erased {
		for ; len(b) >= 8; b = b[8:] {
			erased[file] = append(erased[file], vlog.Range{From: order.Uint32(b), To: order.Uint32(b[4:])})
		}
	}
	return erased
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
// Reads, writes and reclamation may run concurrently, but Close and other calls of Erase must not.
// After an error, the store remains usable.
func (s *Store) Erase(ctx context.Context, started time.Time, commit func() error) error {
	if err := s.awaitIndex(ctx); err != nil {
		return err
	}

	// Only a transaction can commit the result of a maintenance job, so request one at each poll
	// instead of waiting for other writes.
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
	s.space.activeFileBytes = 0
	s.writer.Unlock()
	if err := commit(); err != nil {
		return err
	}

	erased, err := s.eraseValueLog(ctx)
	if err := errors.Join(err, s.eraseExtents(ctx), rewriteErr); err != nil {
		return err
	}

	// Record the pass only after the overwrites are durable. Later passes skip the recorded ranges, so they
	// would not repeat an overwrite that a crash had reverted.
	body, err := json.Marshal(newErasureRecord(started, erased))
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

	queue := &s.maintenance.queued.required
	for r, h := range s.records {
		if h.Suspect {
			continue
		}
		for _, live := range h.spans {
			for _, index := range [...]uint64{live.from, live.to - 1} {
				*queue = append(*queue, func(j *maintenanceJob) bool {
					entry := indexRange{generation: live.generation, from: index, to: index + 1}
					edge := span{indexRange: entry, epoch: live.epoch}
					*firstErr = cmp.Or(*firstErr, s.rewritePacks(j, r, edge))
					return true
				})
			}
		}
	}

	// A pack that became obsolete before its rewrite has a later deletion task, so the queue is
	// drained twice.
	done := make(chan struct{})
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

// eraseExtents frees all dead extents, in two rounds. If the appender is overwriting an expired
// file, the stale data in the rest of that file can be freed only after ReleaseSpare. The first
// round must precede that call, or the appender could continue with another file that holds old
// data. After the first round, only files that expired later are reusable.
func (s *Store) eraseExtents(ctx context.Context) error {
	if err := s.extents.dir.Erase(ctx); err != nil {
		return err
	}
	s.writer.Lock()
	s.extents.appender.ReleaseSpare()
	s.writer.Unlock()
	return s.extents.dir.Erase(ctx)
}

// eraseValueLog erases the dead values of all sealed files, and returns their ranges.
func (s *Store) eraseValueLog(ctx context.Context) (map[uint32][]vlog.Range, error) {
	retainedErr := s.releaseUnreferencedValues()
	erased, err := s.reclaim.space.Erase(ctx, time.Now())
	return erased, errors.Join(retainedErr, err)
}
