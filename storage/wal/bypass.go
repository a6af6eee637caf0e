package wal

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// withBypass is like withWriter, but also holds s.bypass, so that f may call releaseWAL.
func (s *Store) withBypass(f func() error) error {
	s.bypass.Lock()
	defer s.bypass.Unlock()
	return s.withWriter(f)
}

// ioMode runs slow I/O for a caller that holds s.writer. It is blockWAL or Store.releaseWAL.
type ioMode func(io func() error) error

// blockWAL runs io while all other writes wait.
func blockWAL(io func() error) error { return io() }

// releaseWAL runs io while other replicas write to the WAL. It also fails if one of their writes
// does. The caller must hold s.bypass and s.writer.
func (s *Store) releaseWAL(io func() error) (err error) {
	s.writer.Unlock()
	defer func() {
		s.writer.Lock()
		err = cmp.Or(err, s.checkWritable())
	}()
	return io()
}

// awaitFlush waits for the flush in flight, if any. With releaseWAL, another may start meanwhile.
func (s *Store) awaitFlush(run ioMode) error {
	if s.isFlushIdle() {
		return s.flushError()
	}

	job := s.lastFlush
	return run(func() error {
		<-job.done
		return job.err
	})
}

// bypassWAL persists a write that is large or not eligible for the WAL. The caller must hold
// s.bypass and s.writer.
//
// A bypass waits for slow syncs. If it held s.writer throughout, one producer of large batches or
// one replica copy would delay the small writes of all other replicas. Unless it writes the node
// record, it therefore releases s.writer during its I/O. Its validation remains correct, because
// concurrent writes affect different replicas (see storage.Store). There are two paths.
//
// A staged write syncs its bulk appends to extents, and then logs their locations. It needs no
// Badger transaction, so the buffered entries of other logs can still grow into large packs.
//
// A direct write reserves the next sequence number, and commits to Badger with the buffered writes.
// WAL records that overtake it contain that number, so that recovery can distinguish an unfinished
// commit from a lost one. See recoveredLog.Scan.
func (s *Store) bypassWAL(w writeBatch) error {
	// Validate first. Once WAL records have overtaken the write, its sequence number cannot be withdrawn.
	effects, eligible, err := s.planWrite(w)
	if err != nil {
		return err
	}
	if cost := costOf(w.appends); !cost.Fits() {
		return fmt.Errorf("storage/wal: %w: write of %d keys and %d inline bytes exceeds the transaction limits",
			storage.ErrInvalidAppend, cost.Keys, cost.Bytes)
	}

	if w.node != nil { // a concurrent WriteNode must be compared with this record
		s.node = w.node
		return s.writeThrough(w, blockWAL)
	}

	// An extent contains its epoch, and a truncation starts a new epoch only when Badger commits
	// it. Entries that were staged before that commit would have the old epoch.
	if eligible && !s.changesEpoch(w, effects) {
		bulk, rest := s.splitBulk(w)
		if !rest.isLarge() && w.fitsWhenStaged() {
			return s.stageAndLog(bulk, rest, effects)
		}
	}
	return s.writeThrough(w, s.releaseWAL)
}

// changesEpoch reports whether w or a buffer truncates one of the logs that w affects.
func (s *Store) changesEpoch(w writeBatch, effects []appendEffect) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for i := range w.appends {
		r := w.appends[i].State.Replica
		if effects[i].truncates || s.active.hasTruncated(r) || s.flushing.hasTruncated(r) {
			return true
		}
	}
	return false
}

// splitBulk separates the entries that can be staged. Both results have an element per append of w.
func (s *Store) splitBulk(w writeBatch) (bulk []storage.Append, rest writeBatch) {
	bulk = make([]storage.Append, len(w.appends))
	rest.appends = slices.Clone(w.appends)
	for i := range w.appends {
		if s.base.CanStage(&w.appends[i]) {
			bulk[i] = w.appends[i]
			rest.appends[i].Entries = nil
		}
	}
	return bulk, rest
}

// stageAndLog writes bulk to extents, and then appends rest with their locations to the WAL. In this
// order, a valid record never refers to missing data. Recovery frees extents that have no record.
func (s *Store) stageAndLog(bulk []storage.Append, rest writeBatch, effects []appendEffect) error {
	err := s.releaseWAL(func() (err error) {
		rest.staged, err = s.disk.stage(bulk)
		return err
	})

	if err == nil && s.active.stagedBytes >= maxStagedBytes/2 {
		// If this record fills the buffer, all writes would wait for the previous flush.
		err = s.awaitFlush(s.releaseWAL)
	}
	if err != nil {
		return err
	}

	return s.appendToWAL(rest, effects)
}

// writeThrough commits the buffered writes and the valid, possibly empty direct write w to Badger.
func (s *Store) writeThrough(w writeBatch, run ioMode) error {
	if err := s.awaitFlush(run); err != nil {
		return err
	}
	buffer, job, err := s.switchBuffers()
	if err != nil {
		return err
	}

	// A plain flush has the sequence number of the buffer's last record. An empty buffer has none,
	// so its transaction needs a new number too.
	hasDirectWrite := len(w.appends) > 0 || w.node != nil
	if hasDirectWrite || buffer.isEmpty() {
		s.directSeq = s.lastSeq.Load() + 1
	}
	number := s.directSeq
	err = run(func() error {
		// Complete the job before reacquiring s.writer, whose holder may be waiting for it.
		defer close(job.done)
		job.err = s.commit(buffer, w, number)
		return job.err
	})
	s.directSeq = 0

	switch {
	case err != nil || number == 0:
		return err
	case s.lastSeq.Load() > number:
		// Recovery accepts the overtaking records without this write, and the floor is already above it.
		// An ordinary record must follow before the acknowledgement, or its loss would be undetectable.
		return s.appendToWAL(writeBatch{}, nil)
	}
	s.lastSeq.Store(number)
	return nil
}

// transactionsWith returns the contents of the buffer, followed by the direct write w with the given
// sequence number. The number is 0 if there is no direct write.
func (b *writeBuffer) transactionsWith(w writeBatch, number uint64) []badger.Transaction {
	t := b.transaction()
	combines := !b.isEmpty() && len(w.appends) > 0
	fits := !combines || b.cost.Plus(b.longAppendCost()).Plus(costOf(w.appends)).Fits()
	if !fits || b.conflictsWith(w) {
		return []badger.Transaction{t, {Version: number, Appends: w.appends, Node: w.node}}
	}

	t.Version = max(t.Version, number)
	t.Appends = append(t.Appends, w.appends...)
	t.Node = cmp.Or(w.node, t.Node)
	return []badger.Transaction{t}
}

// conflictsWith reports whether the buffer must be flushed and dropped before w commits. Otherwise
// readers could combine obsolete buffered entries with a new log in Badger, or w could change the
// epoch of staged packs.
func (b *writeBuffer) conflictsWith(w writeBatch) bool {
	for i := range w.appends {
		a := &w.appends[i]
		c := b.changed[a.State.Replica]
		if c != nil && (removesEntries(c.State, a) || len(c.staged) > 0) {
			return true
		}
	}
	return false
}

func costOf(appends []storage.Append) (c storage.Cost) {
	for i := range appends {
		c = c.Plus(appends[i].Cost())
	}
	return c
}
