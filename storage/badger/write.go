package badger

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// plannedAppend is a validated append with the replica record before and after it.
type plannedAppend struct {
	*storage.Append
	before, after replicaRecord
	chunks        [][]byte // encoded new checkpoint, if any
	staged        []StagedPack
}

// Write implements storage.Store.
func (s *Store) Write(appends []storage.Append) error {
	if err := s.acquireDB(); err != nil {
		return err
	}
	defer s.releaseDB()

	s.writer.Lock()
	defer s.writer.Unlock()
	return s.write(Transaction{Version: s.version + 1, Appends: appends})
}

// write commits t. The caller must have called acquireDB and hold s.writer.
func (s *Store) write(t Transaction) error {
	steps, updates, err := s.planAppends(t)
	if err != nil {
		return err
	}

	s.txnClass = t.ioClass()
	defer func() { s.txnClass = iosched.Foreground }()

	return s.commitUpdates(t.Version, updates, func(txn *badger.Txn) error {
		for i := range steps {
			if err := s.putAppend(txn, &steps[i]); err != nil {
				a := steps[i].State
				return fmt.Errorf("storage/badger: replica %d of Raft group %d: %w", a.Replica, a.RaftGroup, err)
			}
		}

		if t.Node == nil {
			return nil
		}
		return s.putNode(txn, *t.Node)
	})
}

// ioClass returns a background class if t only continues replica copies or commits maintenance. A
// copy may include buffered appends, because they are already acknowledged.
func (t *Transaction) ioClass() iosched.Class {
	direct := t.Appends[t.Buffered:]
	isForeground := func(a storage.Append) bool { return len(a.NextEntries) == 0 || len(a.Entries) > 0 }
	switch {
	case len(t.Appends) == 0 && t.Node == nil:
		return iosched.Maintenance
	case len(direct) > 0 && !slices.ContainsFunc(direct, isForeground):
		return iosched.Copy
	}
	return iosched.Foreground
}

// commitUpdates commits the updates, the result of a finished maintenance job and the changes made
// by f as version number. New extents are synced first, so the index never refers to missing data.
func (s *Store) commitUpdates(number uint64, updates replicaUpdates, f func(*badger.Txn) error) error {
	if err := s.checkWritable(); err != nil {
		return err
	}

	packs := make([]newPack, 0, len(updates))
	for r, u := range updates {
		packs = s.packEntries(packs, r, u)
	}
	if err := s.writeExtents(packs, s.txnClass); err != nil {
		return err
	}

	for i := range packs {
		s.trackFragments(packs[i].packRef)
		s.maintenance.countAppendedPack(int64(packs[i].bytes))
	}

	job := s.takeResult(updates)
	s.mappedBytes += valueLogBytes(packs) + job.bytes
	relocated := s.planRelocations(updates, job.relocated)
	for _, p := range job.rewritten {
		s.updateFor(updates, p.replica) // a pack must not be newer than its replica record
		packs = append(packs, p)
	}

	s.scratch.reset()
	s.encodePacks(packs)

	err := s.commitAtVersion(number, func(txn *badger.Txn) error {
		return errors.Join(s.putLogs(txn, updates, packs, job.obsolete), f(txn), s.putRelocated(txn, relocated))
	}, func() { s.publish(updates, packs, job.obsolete) })
	if err != nil {
		return err
	}

	if s.mappedBytes >= maxMappedBytes {
		s.mappedBytes = 0
		s.advisor.ReleaseActiveMapping()
	}

	// If extents were freed before the commit, a crash could leave index entries that refer to holes.
	s.releaseSpace(job)
	s.releaseTrimmedStaged(updates)

	// Deletion tasks compare packs with the published records. A job that started before the commit would
	// find this transaction's obsolete packs still live, and skip them.
	s.startMaintenance()
	s.cleanupPending.Store(s.maintenance.job != nil)
	return nil
}

// maxMappedBytes is the amount of new value log data that may count toward the resident memory.
const maxMappedBytes = 8 << 20

// planAppends validates all appends before any is applied. It also returns their net effect.
func (s *Store) planAppends(t Transaction) ([]plannedAppend, replicaUpdates, error) {
	steps := make([]plannedAppend, len(t.Appends))
	updates := make(replicaUpdates, len(t.Appends))
	var cost storage.Cost
	for i := range t.Appends {
		a := &t.Appends[i]
		r := a.State.Replica
		u := s.updateFor(updates, r)
		p, err := planAppend(a, u.after)
		if err != nil {
			return nil, nil, fmt.Errorf("storage/badger: replica %d of Raft group %d: %w", r, a.State.RaftGroup, err)
		}

		p.staged = t.Staged[r]
		u.staged = p.staged
		steps[i] = p
		u.merge(&p)
		u.bulk = u.bulk || (s.acceptsExtents() && isBulk(a, i < t.Buffered))
		cost = cost.Plus(a.Cost())
	}

	if !cost.Fits() {
		return nil, nil, fmt.Errorf("storage/badger: %w: write of %d keys and %d inline bytes exceeds the transaction "+
			"limits of %d keys and %d bytes",
			storage.ErrInvalidAppend, cost.Keys, cost.Bytes, storage.MaxKeys, storage.MaxBytes)
	}
	return steps, updates, nil
}

func planAppend(a *storage.Append, before replicaRecord) (p plannedAppend, err error) {
	p = plannedAppend{Append: a, before: before, after: before}
	if p.after.ReplicaStatus, err = before.AfterAppend(a); err != nil {
		return p, err
	}

	switch {
	case p.after.Removed:
		p.after.chunks = 0
	case a.Quarantine:
		// A quarantine ignores the append's checkpoint.
	case a.Checkpoint != nil:
		p.chunks, err = encodeCheckpoint(a.Checkpoint)
		p.after.chunks = uint32(len(p.chunks))
	}
	return p, err
}

// putLogs adds the replica records and the changes to their packs to txn. Deletions come first,
// because a pack retains its key when it moves from an extent to Badger.
func (s *Store) putLogs(txn *badger.Txn, updates replicaUpdates, packs []newPack, obsolete map[string]packRef) error {
	for key, p := range obsolete {
		s.releaseOnCommit(p.entry)
		if err := txn.Delete([]byte(key)); err != nil {
			return fmt.Errorf("storage/badger: delete obsolete entries: %w", err)
		}
	}

	for i := range packs {
		if err := s.putPack(txn, &packs[i]); err != nil {
			return fmt.Errorf("storage/badger: entries of replica %d: %w", packs[i].replica, err)
		}
	}

	for r, u := range updates {
		if !u.after.Known { // removed, or suspect because its record is missing
			continue
		}
		if err := s.putRecord(txn, r, u); err != nil {
			return fmt.Errorf("storage/badger: record of replica %d: %w", r, err)
		}
	}
	return nil
}

// putRecord adds a replica record to txn. It avoids the lookup of the previous record if that cannot be
// in the value log.
func (s *Store) putRecord(txn *badger.Txn, r storage.ReplicaID, u *replicaUpdate) error {
	key, value := replicaKey('H', r), encodeRecord(u.after)
	if u.before.encodedBytes() < valueThreshold {
		return s.setValue(txn, key, value)
	}
	return s.replaceValue(txn, key, value)
}

// putAppend adds the checkpoint or removal in p to txn, and updates the replica's size.
func (s *Store) putAppend(txn *badger.Txn, p *plannedAppend) error {
	switch {
	case p.after.Removed:
		return s.putRemoval(txn, p)
	case p.Quarantine:
		return nil
	}

	size := s.sizes.forReplica(p.State.Replica, p.State.Generation)
	for entries, pack := range SplitStaged(p.Entries, p.staged) {
		if pack == nil {
			size.log.addEntries(entries)
		} else {
			r := rangeOf(pack.Generation, entries)
			size.log.addRange(r.from, r.to-1, int64(pack.ref().dataBytes(r)))
		}
	}
	size.next.addEntries(p.NextEntries)

	if p.chunks == nil {
		return nil
	}
	size.checkpoint = sizeOfChunks(p.chunks)
	return s.putChunks(txn, p.State.Replica, p.chunks, p.before.chunks)
}

// putRemoval replaces a replica's record and checkpoint with a tombstone, and queues its entries
// for deletion.
func (s *Store) putRemoval(txn *badger.Txn, p *plannedAppend) error {
	r := p.State.Replica
	if p.before.Removed {
		return nil
	}

	if err := s.replaceValue(txn, replicaKey('H', r), nil); err != nil {
		return err
	}
	if err := s.deleteChunks(txn, r, 0, p.before.chunks); err != nil {
		return err
	}

	s.queueDeletionOfAll(r)
	delete(s.maintenance.fragments, r)
	return txn.Set(replicaKey('X', r), sealValue(newValueBuffer(0)))
}

// publish installs durable records in memory. The caller must hold s.mu.
func (s *Store) publish(updates replicaUpdates, packs []newPack, obsolete map[string]packRef) {
	for i := range packs {
		s.sizes.addPack(packs[i].packRef, 1)
	}
	for _, p := range obsolete {
		s.sizes.addPack(p, -1)
	}

	for r, u := range updates {
		h := u.after
		s.records[r] = h
		s.sizes.updateTotal(r, h)

		switch _, known := s.suspect[r]; {
		case h.Removed:
			delete(s.suspect, r)
			delete(s.records, r)
			s.removed[r] = struct{}{}
		case h.Suspect && !known:
			s.suspect[r] = storage.ErrQuarantined
		}
	}
}

// maxScratchBytes is the maximum scratch buffer size retained between writes.
const maxScratchBytes = 8 << 20

// scratchBuffer is reusable memory for the values of one Write. Badger copies them before Write
// returns.
type scratchBuffer struct {
	b    []byte
	used int
}

func (s *scratchBuffer) reset() {
	if s.used > len(s.b) && len(s.b) < maxScratchBytes {
		s.b = make([]byte, min(s.used+s.used/4, maxScratchBytes))
	}
	s.used = 0
}

// alloc returns an empty slice with capacity n, or nil if the buffer is exhausted.
func (s *scratchBuffer) alloc(n int) []byte {
	from := s.used
	s.used += n
	if s.used > len(s.b) {
		return nil
	}
	return s.b[from:from:s.used]
}
