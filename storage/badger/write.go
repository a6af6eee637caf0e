package badger

import (
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// plannedAppend is a validated append with the replica record before and after it.
type plannedAppend struct {
	*storage.Append
	before, after replicaRecord
	chunks        [][]byte // encoded new checkpoint, if any
}

// Write implements storage.Store.
func (s *Store) Write(appends []storage.Append) error {
	if err := s.acquireDB(); err != nil {
		return err
	}
	defer s.releaseDB()
	s.writer.Lock()
	defer s.writer.Unlock()
	return s.write(s.version+1, appends, nil)
}

// write commits appends and the optional node record n as version number. The caller must have
// called acquireDB and hold s.writer.
func (s *Store) write(number uint64, appends []storage.Append, n *storage.Node) error {
	steps, updates, cost, err := s.planAppends(appends)
	if err != nil {
		return err
	}
	return s.commitUpdates(number, updates, func(txn *badger.Txn) error {
		if n != nil {
			if err := s.putNode(txn, *n); err != nil {
				return err
			}
		}
		for i := range steps {
			if err := s.putAppend(txn, &steps[i]); err != nil {
				a := steps[i].State
				return fmt.Errorf("storage/badger: replica %d of Raft group %d: %w", a.Replica, a.RaftGroup, err)
			}
		}
		return s.addCleanup(txn, updates, deletionBudget(int(number-s.version), len(steps), cost), padWriteKeys)
	})
}

// commitUpdates commits the updates, the result of a finished maintenance job and the changes made
// by f as version number. New extents are synced first, so the index never refers to missing data.
func (s *Store) commitUpdates(number uint64, updates replicaUpdates, f func(*badger.Txn) error) error {
	if err := s.checkWritable(); err != nil {
		return err
	}
	var batch extentBatch
	minBytes := directThreshold(updates)
	for r, u := range updates {
		s.placeEntries(r, u, minBytes, &batch)
	}
	refs, err := batch.write(s.extents.direct)
	if err != nil {
		return fmt.Errorf("storage/badger: %w", err)
	}
	refs = append(refs, s.applyMaintenance(updates)...)
	s.scratch.reset()
	if !s.reclaim.isGCRunning() { // GC also writes to the value log, and cannot start until this write ends
		s.prefill.Prepare(valueLogBytes(updates))
	}
	err = s.commitAtVersion(number, func(txn *badger.Txn) error {
		for _, x := range refs {
			if err := txn.Set(x.key(), x.value()); err != nil {
				return fmt.Errorf("storage/badger: index extent of replica %d: %w", x.replica, err)
			}
		}
		for r, u := range updates {
			if err := s.putUpdate(txn, r, u); err != nil {
				return fmt.Errorf("storage/badger: replica %d of Raft group %d: %w", r, u.after.State.RaftGroup, err)
			}
		}
		return f(txn)
	}, func() { s.publish(updates) })
	if err != nil {
		return err
	}
	for r, u := range updates {
		s.queuePacking(r, u.after)
	}
	s.reclaim.afterCommit(s)
	s.startMaintenance()
	return nil
}

// planAppends validates all appends before any is applied. It also returns their net effect and
// total cost.
func (s *Store) planAppends(
	appends []storage.Append,
) (_ []plannedAppend, _ replicaUpdates, cost storage.Cost, _ error) {
	steps := make([]plannedAppend, len(appends))
	updates := make(replicaUpdates, len(appends))
	for i := range appends {
		a := &appends[i]
		r := a.State.Replica
		u := s.updateFor(updates, r)
		p, err := planAppend(a, u.after)
		if err != nil {
			return nil, nil, cost, fmt.Errorf("storage/badger: replica %d of Raft group %d: %w",
				r, a.State.RaftGroup, err)
		}
		steps[i] = p
		u.merge(&p)
		cost = cost.Plus(a.Cost())
	}
	if !cost.Fits() {
		return nil, nil, cost,
			fmt.Errorf("storage/badger: %w: write of %d keys and %d inline bytes exceeds the transaction "+
				"limits of %d keys and %d bytes",
				storage.ErrInvalidAppend, cost.Keys, cost.Bytes, storage.MaxKeys, storage.MaxBytes)
	}
	return steps, updates, cost, nil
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
	case a.Checkpoint != nil:
		p.chunks, err = encodeCheckpoint(a.Checkpoint)
		p.after.chunks = uint32(len(p.chunks))
	}
	return p, err
}

// putUpdate adds a replica's record and new loose entries to txn.
func (s *Store) putUpdate(txn *badger.Txn, r storage.ReplicaID, u *replicaUpdate) error {
	s.queueObsoleteEntries(r, u)
	if !u.after.Known { // removed, or suspect because its record is missing
		return nil
	}
	g := u.after.State.Generation
	return errors.Join(s.putEntries(txn, r, g, u.added[0]), s.putEntries(txn, r, g+1, u.added[1]),
		txn.Set(replicaKey('H', r), encodeRecord(u.after)))
}

// putAppend adds the checkpoint or removal in p to txn, and updates the replica's size.
func (s *Store) putAppend(txn *badger.Txn, p *plannedAppend) error {
	switch {
	case p.after.Removed:
		return s.putRemoval(txn, p)
	case p.Quarantine:
		return nil
	}
	w := s.sizes.forReplica(p.State.Replica, p.State.Generation)
	w.log.addEntries(p.Entries)
	w.next.addEntries(p.NextEntries)
	if p.chunks == nil {
		return nil
	}
	s.discardCheckpoint(p.State.Replica)
	w.checkpoint = sizeOfChunks(p.chunks)
	return putChunks(txn, p.State.Replica, p.chunks, p.before.chunks)
}

func (s *Store) putEntries(txn *badger.Txn, r storage.ReplicaID, generation uint32, entries []*raftpb.Entry) error {
	for _, e := range entries {
		value := encodeEntry(s.scratch.alloc(sealBytes+entryHeaderBytes+len(e.Data)), e)
		if err := txn.Set(entryKey(r, generation, e.GetIndex()), value); err != nil {
			return err
		}
	}
	return nil
}

// putRemoval replaces a replica's record and checkpoint with a tombstone, and queues its entries
// for deletion.
func (s *Store) putRemoval(txn *badger.Txn, p *plannedAppend) error {
	r := p.State.Replica
	if p.before.Removed {
		return nil
	}
	if err := txn.Delete(replicaKey('H', r)); err != nil {
		return err
	}
	if err := deleteChunks(txn, r, 0, p.before.chunks); err != nil {
		return err
	}
	s.discardCheckpoint(r)
	s.queueReleaseAll(r)
	s.releaseQuarantined(r)
	return txn.Set(replicaKey('X', r), sealValue(newValueBuffer(0)))
}

// publish installs durable records in memory. The caller must hold s.mu.
func (s *Store) publish(updates replicaUpdates) {
	for r, u := range updates {
		h := u.after
		s.sizes.loose += h.looseBytes - u.before.looseBytes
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

// valueLogBytes returns a lower bound on the bytes that a Write adds to the value log.
func valueLogBytes(updates replicaUpdates) (bytes int64) {
	for _, u := range updates {
		for _, entries := range u.added {
			for _, e := range entries {
				if n := sealBytes + entryHeaderBytes + len(e.Data); n >= valueThreshold {
					bytes += int64(n)
				}
			}
		}
	}
	return bytes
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
	if s.used > len(s.b) {
		s.b = make([]byte, min(s.used+s.used/4, maxScratchBytes))
	}
	s.used = 0
}

// alloc returns an empty slice with capacity n.
func (s *scratchBuffer) alloc(n int) []byte {
	from := s.used
	s.used += n
	if s.used > len(s.b) {
		return make([]byte, 0, n)
	}
	return s.b[from:from:s.used]
}
