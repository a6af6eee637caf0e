package wal

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Store implements storage.Store as a Badger store with a write-ahead log.
type Store struct {
	base        *badger.Store  // not embedded, because its reads miss buffered writes
	segments    *segmentWriter // nil if the WAL is disabled
	fatal       func(error)
	bufferBytes int64 // see bufferLimit

	dir        string
	stopEraser func()                    // nil without an erasure deadline
	erasureDue atomic.Pointer[time.Time] // deadline of the oldest deletion that may not be erased

	writer    sync.Mutex // serializes writes; acquired before mu
	closed    bool
	writeErr  error         // permanent error of a write with unknown outcome
	node      *storage.Node // last written node record, or nil
	lastFlush *flushJob     // nil until the first flush

	lastSeq atomic.Uint64 // sequence number of the last write

	mu       sync.RWMutex
	active   *writeBuffer // never nil
	flushing *writeBuffer // nil unless a flush is in flight
	// removalSeq is a sequence lock that lets readers detect writes that remove entries. It is odd
	// while such a write bypasses the buffers.
	removalSeq uint64
}

// flushJob is a background flush of a write buffer to Badger.
type flushJob struct {
	done chan struct{} // closed on completion
	err  error         // valid once done is closed
}

var (
	_ storage.Store             = (*Store)(nil)
	_ storage.Reclaimer         = (*Store)(nil)
	_ storage.FloorReporter     = (*Store)(nil)
	_ storage.TableChecker      = (*Store)(nil)
	_ storage.BallastRestorer   = (*Store)(nil)
	_ storage.QuarantineManager = (*Store)(nil)
	_ storage.OptionReader      = (*Store)(nil)
)

// Open opens the store as badger.Open does, and replays the WAL into Badger. If the segments cannot
// be created, for example on a full disk, the store runs without a WAL.
func Open(o badger.Options) (*Store, error) {
	recovered := &recoveredLog{dir: o.Dir}
	o.WAL = recovered
	base, err := badger.Open(o)
	if err != nil {
		return nil, err
	}
	s := &Store{base: base, active: newWriteBuffer(), fatal: o.Fatal, dir: o.Dir}
	s.bufferBytes = bufferLimit(o.WriteBufferBytes, base.DiskSpace().Total)
	s.lastSeq.Store(base.DurableVersion())
	// Flush before opening the segments. They are rewritten from the start, which destroys the only durable
	// copy of any unflushed record.
	if err := s.replayAndFlush(recovered); err != nil {
		return nil, errors.Join(fmt.Errorf("storage/wal: replay: %w", err), base.Close())
	}
	logger := cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if s.segments, err = openSegments(o.Dir, recovered.salt); err != nil {
		logger.Warn("WAL disabled: cannot create segments; small writes are slower until the node "+
			"restarts with enough disk space", "dir", o.Dir, "error", err)
	}
	// Mark the WAL as active before its first write, or recovery would treat an unreadable WAL as empty.
	// A failure to record that the WAL is disabled is harmless, and expected on a full disk.
	if err := base.SetWALActive(s.segments != nil); err != nil && s.segments != nil {
		return nil, errors.Join(fmt.Errorf("storage/wal: mark WAL as active: %w", err), s.segments.close(),
			base.Close())
	}
	if o.ErasureDeadline > 0 {
		s.startEraser(o.ErasureDeadline, logger)
	}
	return s, nil
}

// replayAndFlush writes the recovered WAL records to Badger.
func (s *Store) replayAndFlush(f *recoveredLog) error {
	if s.base.LostWrites() || len(f.records) == 0 {
		return nil
	}
	flush := func() error { return s.writeThrough(nil, nil) }
	if err := s.replay(f, flush); err != nil || s.active.isEmpty() {
		return err
	}
	return flush()
}

// Inspect opens the store read-only as badger.Inspect does, including the unflushed WAL records.
func Inspect(dir string) (*Store, error) {
	recovered := &recoveredLog{dir: dir}
	base, err := badger.Inspect(dir, recovered)
	if err != nil {
		return nil, err
	}
	s := &Store{base: base, active: newWriteBuffer()}
	s.lastSeq.Store(base.DurableVersion())
	if !s.base.LostWrites() {
		err = s.replay(recovered, func() error { return nil }) // never flush
	}
	if err != nil {
		return nil, errors.Join(err, base.Close())
	}
	return s, nil
}

// Write implements storage.Store.
func (s *Store) Write(appends []storage.Append) error { return s.write(writeBatch{appends: appends}) }

// WriteNode implements storage.Store. Updates to durable versions, which occur every second, go to
// the WAL. Any other change is written immediately to Badger and the NODE file.
func (s *Store) WriteNode(n storage.Node) error { return s.write(writeBatch{node: &n}) }

func (s *Store) write(w writeBatch) (err error) {
	s.writer.Lock()
	defer s.writer.Unlock()
	// After a panic, the buffer may be inconsistent. Close must not flush it.
	defer panics.Recover("store write", func(cause error) { err, s.writeErr = cause, cause })
	if s.closed {
		return storage.ErrClosed
	}
	if err := errors.Join(s.writeErr, s.flushError()); err != nil {
		return err
	}
	effects, useWAL, err := s.routeWrite(w)
	switch {
	case err != nil:
		return err
	case !useWAL:
		err = s.writeThrough(w.appends, w.node)
	default:
		err = s.appendToWAL(w, effects)
	}
	if err == nil && w.node != nil {
		s.node = w.node
	}
	return s.latchError(err)
}

// latchError returns err, and blocks further writes if the failed write's outcome is unknown. The
// next write would reuse its sequence number, and recovery would replay only one of the two.
func (s *Store) latchError(err error) error {
	if err != nil && !errors.Is(err, storage.ErrInvalidAppend) && !errors.Is(err, storage.ErrRemoved) &&
		!errors.Is(err, storage.ErrCorrupt) {
		s.writeErr = err
	}
	return err
}

// appendToWAL makes w durable in the WAL and adds it to the active buffer. The caller must hold
// s.writer.
func (s *Store) appendToWAL(w writeBatch, effects []appendEffect) error {
	body, err := w.encode(make([]byte, 0, w.estimateBytes()))
	if err != nil {
		return err
	}
	// Switch buffers before appending, so that the record is in the segment of its own buffer. The old
	// segment can be overwritten as soon as the old buffer is flushed.
	if !s.active.canAdd(&w) {
		if err := s.startFlush(); err != nil {
			return err
		}
	}
	number := s.lastSeq.Load() + 1
	if err := s.segments.append(number, body); err != nil {
		return err
	}
	decoded, err := decodeBatch(body) // buffer a private copy, identical to the result of replay
	if err != nil {
		return err
	}
	for i := range decoded.appends {
		decoded.appends[i].Cold = w.appends[i].Cold // not encoded
	}
	// Raise the floor after the record is durable, or a crash in between would be reported as data loss.
	// Raise it before the write is acknowledged, or the loss of the last record would look like a torn write.
	if err := s.base.RaiseFloor(number); err != nil {
		return err
	}
	s.mu.Lock()
	if slices.ContainsFunc(effects, func(s appendEffect) bool { return s.removesEntries }) {
		// Readers see the removal and the new value together, so the sequence lock need not become odd.
		s.removalSeq += 2
	}
	s.active.add(number, decoded, effects, alignToBlock(recordHeaderBytes+len(body)))
	s.mu.Unlock()
	s.lastSeq.Store(number)
	if s.shouldFlush() {
		return s.startFlush()
	}
	return nil
}

// startFlush waits for the previous flush, switches to a new buffer and segment, and flushes the
// old buffer in the background. The caller must hold s.writer.
func (s *Store) startFlush() error {
	// The rotation below reuses the previous buffer's segment, which is its only durable copy until its flush
	// ends.
	if err := s.waitForFlush(); err != nil {
		return err
	}
	l, job := s.active, &flushJob{done: make(chan struct{})}
	s.mu.Lock()
	s.flushing, s.active = l, newWriteBuffer()
	s.mu.Unlock()
	s.segments.rotate()
	s.lastFlush = job
	panics.Go("WAL flush", s.fatal, func() {
		defer close(job.done)
		job.err = panics.Catch("WAL flush", func() error {
			return s.base.Commit(l.transaction())
		})
		if job.err != nil {
			s.fatal(job.err)
			return
		}
		// Drop the buffer only after Badger serves its contents, or readers would find them in neither place.
		s.mu.Lock()
		s.flushing = nil
		s.mu.Unlock()
	})
	return nil
}

// waitForFlush waits for the last flush and returns its error.
func (s *Store) waitForFlush() error {
	if s.lastFlush == nil {
		return nil
	}
	<-s.lastFlush.done
	return s.lastFlush.err
}

// isFlushIdle reports whether no flush is in flight.
func (s *Store) isFlushIdle() bool {
	if s.lastFlush == nil {
		return true
	}
	select {
	case <-s.lastFlush.done:
		return true
	default:
		return false
	}
}

// flushError returns the error of a completed flush, without blocking.
func (s *Store) flushError() error {
	if s.lastFlush == nil || !s.isFlushIdle() {
		return nil
	}
	return s.lastFlush.err
}

// writeThrough synchronously writes the buffered data, appends and the optional node record n to
// Badger.
func (s *Store) writeThrough(appends []storage.Append, n *storage.Node) error {
	// Badger must receive the versions in order. Recovery replays only the records after Badger's version, so
	// it would skip a buffer that this transaction had overtaken.
	if err := s.waitForFlush(); err != nil {
		return err
	}
	t := s.active.transaction()
	if !s.active.isEmpty() && !costOf(t.Appends).Plus(costOf(appends)).Fits() {
		if err := s.base.Commit(t); err != nil {
			return err
		}
		s.resetActiveBuffer()
		t = badger.Transaction{}
	}
	t.Version = s.lastSeq.Load()
	t.Appends = append(t.Appends, appends...)
	t.Node = cmp.Or(n, t.Node)
	if len(appends) > 0 || n != nil || s.active.isEmpty() {
		t.Version++
	}
	// The sequence lock must be odd from before the commit until the buffer is reset. In between, readers can
	// see the new log in Badger together with obsolete entries in the buffer.
	removing := s.toggleRemoval(appends)
	err := s.base.Commit(t)
	if err == nil {
		s.lastSeq.Store(t.Version)
		s.resetActiveBuffer()
	}
	if removing {
		s.toggleRemoval(nil)
	}
	return err
}

// toggleRemoval makes removalSeq odd if appends remove entries, and reports whether it changed.
// After the write, a call with nil makes it even again.
func (s *Store) toggleRemoval(appends []storage.Append) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	toggle := s.removalSeq%2 == 1
	for i := range appends {
		toggle = toggle || removesEntries(s.replicaStatusLocked(appends[i].State.Replica).State, &appends[i])
	}
	if toggle {
		s.removalSeq++
	}
	return toggle
}

// resetActiveBuffer replaces the flushed active buffer and rotates the segment.
func (s *Store) resetActiveBuffer() {
	s.mu.Lock()
	s.active = newWriteBuffer()
	s.mu.Unlock()
	if s.segments != nil {
		s.segments.rotate()
	}
}

func costOf(appends []storage.Append) (c storage.Cost) {
	for i := range appends {
		c = c.Plus(appends[i].Cost())
	}
	return c
}

// Reclaim implements storage.Reclaimer.
func (s *Store) Reclaim() (more bool, err error) {
	s.writer.Lock()
	defer s.writer.Unlock()
	if s.closed {
		return false, storage.ErrClosed
	}
	if err := errors.Join(s.writeErr, s.waitForFlush()); err != nil {
		return false, err
	}
	if !s.active.isEmpty() {
		if !s.active.trims && !s.base.NeedsReclaim() {
			return false, s.base.SyncFloor()
		}
		return true, s.latchError(s.writeThrough(nil, nil))
	}
	more, err = s.base.Reclaim()
	s.lastSeq.Store(s.base.DurableVersion())
	return more, s.latchError(err)
}

// DurableVersion implements storage.Store.
func (s *Store) DurableVersion() uint64 { return s.lastSeq.Load() }

// Usage implements storage.Store. It includes buffered entries, but checkpoints and deletions
// count only after the next flush.
func (s *Store) Usage() storage.Usage {
	u := s.base.Usage()
	if due := s.erasureDue.Load(); due != nil {
		u.ErasureOverdue = max(time.Since(*due), 0)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, b := range []*writeBuffer{s.active, s.flushing} {
		if b != nil && b.number > s.base.DurableVersion() {
			u.Live += b.entryBytes
			u.InBadger += b.entryBytes
		}
	}
	return u
}

// Close implements storage.Store.
func (s *Store) Close() error {
	// The eraser acquires s.writer, so waiting for it under that lock could deadlock.
	if s.stopEraser != nil {
		s.stopEraser()
	}
	s.writer.Lock()
	defer s.writer.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	err := errors.Join(s.writeErr, s.waitForFlush())
	if s.segments != nil {
		if err == nil && !s.active.isEmpty() {
			err = s.writeThrough(nil, nil)
		}
		err = errors.Join(err, s.segments.close())
	}
	return errors.Join(err, s.base.Close())
}
