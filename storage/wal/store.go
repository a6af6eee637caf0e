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
	disk        diskWrites
	fatal       func(error)
	bufferBytes int64         // upper bound of bufferLimit
	growthTime  time.Duration // maxGrowthTime, except in tests
	flushJitter float64       // maxFlushJitter, except in tests

	dir        string
	stopEraser func()                    // nil without an erasure deadline
	erasureDue atomic.Pointer[time.Time] // deadline of the oldest deletion that may not be erased

	// bypass serializes the writes that release writer during their I/O. It is acquired first.
	bypass sync.Mutex

	writer    sync.Mutex // serializes WAL records and guards the following fields; acquired before mu
	closed    bool
	writeErr  error         // permanent error of a write with unknown outcome
	node      *storage.Node // last written node record, or nil
	lastFlush *flushJob     // nil until the first flush
	directSeq uint64        // sequence number of the direct write in flight, or 0

	lastSeq atomic.Uint64 // highest sequence number of a durable write

	mu       sync.RWMutex
	active   *writeBuffer // never nil
	flushing *writeBuffer // nil unless a flush is in flight
	// removalSeq changes whenever a copy of the buffers may become inconsistent with Badger.
	removalSeq uint64
}

// diskWrites are the operations that make data durable. Tests delay them and make them fail.
type diskWrites struct {
	log    func(to *segmentWriter, number uint64, body []byte) error
	commit func(badger.Transaction) error
	stage  func([]storage.Append) ([][]badger.StagedPack, error)
}

func newStore(base *badger.Store) *Store {
	s := &Store{
		base:   base,
		active: newWriteBuffer(),
		disk:   diskWrites{log: (*segmentWriter).append, commit: base.Commit, stage: base.Stage},
	}
	s.lastSeq.Store(base.DurableVersion())
	return s
}

// flushJob is a flush of a write buffer to Badger, possibly with a direct write.
type flushJob struct {
	done chan struct{} // closed on completion
	err  error         // valid once done is closed
}

var (
	_ storage.Store              = (*Store)(nil)
	_ storage.Reclaimer          = (*Store)(nil)
	_ storage.FloorReporter      = (*Store)(nil)
	_ storage.CorruptionReporter = (*Store)(nil)
	_ storage.TableChecker       = (*Store)(nil)
	_ storage.BallastRestorer    = (*Store)(nil)
	_ storage.QuarantineManager  = (*Store)(nil)
	_ storage.OptionReader       = (*Store)(nil)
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

	s := newStore(base)
	s.fatal = o.Fatal
	s.dir = o.Dir
	s.bufferBytes = base.WriteBufferBytes()
	s.growthTime = maxGrowthTime
	s.flushJitter = maxFlushJitter

	// Flush before opening the segments. They are rewritten from the start, which destroys the only durable
	// copy of any unflushed record.
	if err := s.replayAndFlush(recovered); err != nil {
		return nil, errors.Join(fmt.Errorf("storage/wal: replay: %w", err), base.Close())
	}
	if base.MustReopen() { // at most once, because the WAL is now flushed
		o = base.ReopenOptions(o)
		if err := base.Close(); err != nil {
			return nil, err
		}
		return Open(o)
	}

	if err := s.retainUnreplayed(); err != nil {
		return nil, errors.Join(fmt.Errorf("storage/wal: retain writes of suspect replicas: %w", err), base.Close())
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

	base.FinishStartup()
	if o.ErasureDeadline > 0 {
		s.startEraser(o.ErasureDeadline, logger)
	}
	return s, nil
}

// replayAndFlush writes the recovered WAL records to Badger.
func (s *Store) replayAndFlush(recovered *recoveredLog) error {
	// After lost writes, every replica is suspect, and Badger's version has already moved past all
	// WAL records.
	if s.base.LostWrites() || len(recovered.records) == 0 {
		return nil
	}
	if err := s.markSkipped(recovered); err != nil {
		return err
	}

	// Each release of ballast takes a second, so release the space for all flushes together. If the
	// ballast is too small for that, the flushes report it and wait.
	_ = s.base.SpaceGuard().Ensure(recovered.recordBytes())

	flush := func() error { return s.writeThrough(writeBatch{}, blockWAL) }
	if err := s.replay(recovered, flush); err != nil || s.active.isEmpty() {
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

	s := newStore(base)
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

func (s *Store) write(w writeBatch) error {
	if !w.isLarge() {
		if logged, err := s.tryAppendToWAL(w); logged || err != nil {
			return err
		}
	}
	return s.withBypass(func() error { return s.bypassWAL(w) })
}

// tryAppendToWAL writes w to the WAL and returns true if it is eligible.
func (s *Store) tryAppendToWAL(w writeBatch) (logged bool, err error) {
	err = s.withWriter(func() error {
		effects, eligible, err := s.planWrite(w)
		if err != nil || !eligible {
			return err
		}

		logged = true
		return s.appendToWAL(w, effects)
	})
	return logged, err
}

// withWriter calls f with s.writer held, unless the store is closed or has failed.
func (s *Store) withWriter(f func() error) (err error) {
	s.writer.Lock()
	defer s.writer.Unlock()

	// After a panic, the buffer may be inconsistent. Close must not flush it.
	defer panics.Recover("store write", func(cause error) {
		err = cause
		s.writeErr = cause
	})

	if err := s.checkWritable(); err != nil {
		return err
	}
	return s.latchError(f())
}

// checkWritable returns an error if the store is closed or has failed. The caller must hold s.writer.
func (s *Store) checkWritable() error {
	if s.closed {
		return storage.ErrClosed
	}
	return cmp.Or(s.writeErr, s.flushError())
}

// latchError returns err, and blocks further writes if the failed write's outcome is unknown. The
// next write would reuse its sequence number, and recovery would replay only one of the two.
func (s *Store) latchError(err error) error {
	if err != nil && !isRejection(err) {
		s.writeErr = err
	}
	return err
}

// isRejection reports whether err means that a write was invalid and had no effect.
func isRejection(err error) bool {
	return errors.Is(err, storage.ErrInvalidAppend) || errors.Is(err, storage.ErrRemoved) ||
		errors.Is(err, storage.ErrCorrupt)
}

// appendToWAL makes w durable in the WAL and adds it to the active buffer. The caller must hold
// s.writer.
func (s *Store) appendToWAL(w writeBatch, effects []appendEffect) error {
	w.overtakes = s.directSeq
	body, err := w.encode(make([]byte, 0, w.estimateBytes()))
	if err != nil {
		return err
	}

	// Switch buffers before appending, so that the record is in the segment of its own buffer. The old
	// segment can be overwritten as soon as the old buffer is flushed.
	if !s.active.canAdd(&w, effects) {
		if err := s.startFlush(); err != nil {
			return err
		}
	}

	number := max(s.lastSeq.Load(), s.directSeq) + 1
	err = s.base.SpaceGuard().Retry(int64(len(body)), func() error { return s.disk.log(s.segments, number, body) })
	if err != nil {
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
	if slices.ContainsFunc(effects, func(e appendEffect) bool { return e.removesEntries }) {
		s.removalSeq++
	}
	s.active.add(number, decoded, effects, alignToBlock(recordHeaderBytes+len(body)))
	s.mu.Unlock()

	s.lastSeq.Store(number)
	s.node = cmp.Or(w.node, s.node)

	if s.shouldFlush() {
		return s.startFlush()
	}
	return nil
}

// startFlush flushes the active buffer in the background. The caller must hold s.writer.
func (s *Store) startFlush() error {
	s.requestBallast()

	b, job, err := s.switchBuffers()
	if err != nil {
		return err
	}

	panics.Go("WAL flush", s.fatal, func() {
		defer close(job.done)
		job.err = s.commit(b, writeBatch{}, 0)
		if job.err != nil {
			s.fatal(job.err)
		}
	})
	return nil
}

// switchBuffers waits for the previous flush, and starts a new buffer and segment. The caller must
// hold s.writer, commit the returned buffer and complete the job.
func (s *Store) switchBuffers() (*writeBuffer, *flushJob, error) {
	// The rotation below reuses the previous buffer's segment, which is its only durable copy until its flush
	// ends. Badger must also receive the versions in order, because recovery replays only later records.
	if err := s.waitForFlush(); err != nil {
		return nil, nil, err
	}

	b := s.active
	s.mu.Lock()
	s.flushing = b
	s.active = newWriteBuffer()
	s.mu.Unlock()

	if s.segments != nil {
		s.segments.rotate()
	}

	s.lastFlush = &flushJob{done: make(chan struct{})}
	return b, s.lastFlush, nil
}

// commit writes the flushing buffer b and a direct write to Badger. See transactionsWith.
func (s *Store) commit(b *writeBuffer, direct writeBatch, number uint64) (err error) {
	defer panics.Recover("WAL flush", func(cause error) { err = cause })
	for _, t := range b.transactionsWith(direct, number) {
		err := s.disk.commit(t)
		// A rejection would tell the caller that the store remains usable, but the buffer may
		// hold acknowledged writes that now cannot be flushed. The error is therefore not wrapped.
		if isRejection(err) {
			return fmt.Errorf("storage/wal: commit a validated transaction: %v", err)
		}
		if err != nil {
			return err
		}

		// Drop the buffer only after Badger serves its contents, or readers would find them in neither place.
		// Drop it before the next transaction, which can delete them.
		s.mu.Lock()
		s.flushing = nil
		s.removalSeq++
		s.mu.Unlock()
	}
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

// Reclaim implements storage.Reclaimer. Writes to the WAL do not wait for it.
func (s *Store) Reclaim() (more bool, err error) {
	err = s.withBypass(func() error {
		var commitDue bool
		if err := s.awaitFlush(s.releaseWAL); err != nil {
			return err
		}

		err := s.releaseWAL(func() (err error) {
			commitDue, more, err = s.base.PrepareReclaim()
			return err
		})
		if err != nil {
			return err
		}
		if !commitDue && !s.active.trims {
			return nil
		}

		more = true
		return s.writeThrough(writeBatch{}, s.releaseWAL)
	})
	return more && err == nil, err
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
		// A buffer remains in s.flushing for a moment after its commit, when u already includes it.
		if b != nil && b.number > s.base.DurableVersion() {
			u.Live += b.entryBytes + b.stagedBytes
			u.InExtents += b.stagedBytes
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

	s.bypass.Lock()
	defer s.bypass.Unlock()
	s.writer.Lock()
	defer s.writer.Unlock()

	if s.closed {
		return nil
	}
	s.closed = true

	err := errors.Join(s.writeErr, s.waitForFlush())
	if s.segments != nil {
		if err == nil && !s.active.isEmpty() {
			err = s.writeThrough(writeBatch{}, blockWAL)
		}
		if err == nil {
			err = s.segments.shrink() // the next Open reads the segments entirely
		}
		err = errors.Join(err, s.segments.close())
	}
	return errors.Join(err, s.base.Close())
}
