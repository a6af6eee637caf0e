package badger

import (
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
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
	steps, after, cost, err := s.planAppends(appends)
	if err != nil {
		return err
	}
	s.scratch.reset()
	coldKeys, coldBytes := coldEntries(steps)
	var cold files.PageRange
	if !s.reclaim.isGCRunning() { // GC also writes to the value log, and cannot start until this write ends
		cold = s.prefill.Prepare(valueLogBytes(steps), coldBytes)
	}
	deleteBudget := maxTruncateKeys
	err = s.commitAtVersion(number, func(txn *badger.Txn) error {
		if n != nil {
			if err := putNode(txn, *n); err != nil {
				return err
			}
		}
		for i := range steps {
			if err := s.putAppend(txn, &steps[i], &deleteBudget); err != nil {
				a := steps[i].State
				return fmt.Errorf("storage/badger: replica %d of Raft group %d: %w", a.Replica, a.RaftGroup, err)
			}
		}
		defer compat.WriteLast(txn, coldKeys)
		return s.addWriteCleanup(txn, after, deletionBudget(int(number-s.version), len(steps), cost))
	}, func() { s.publish(after) })
	if err != nil {
		return err
	}
	s.evictor.Add(cold)
	s.reclaim.afterCommit(s)
	return nil
}

// planAppends validates all appends before any is applied. It also returns the resulting records
// and the total cost.
func (s *Store) planAppends(
	appends []storage.Append,
) (_ []plannedAppend, _ map[storage.ReplicaID]replicaRecord, cost storage.Cost, _ error) {
	steps := make([]plannedAppend, len(appends))
	after := make(map[storage.ReplicaID]replicaRecord, len(appends))
	for i := range appends {
		a := &appends[i]
		r := a.State.Replica
		before, ok := after[r]
		if !ok {
			before = s.lookupRecord(r) // no lock needed: only the writer modifies records
		}
		p, err := planAppend(a, before)
		if err != nil {
			return nil, nil, cost, fmt.Errorf("storage/badger: replica %d of Raft group %d: %w",
				r, a.State.RaftGroup, err)
		}
		steps[i], after[r] = p, p.after
		cost = cost.Plus(a.Cost())
	}
	if !cost.Fits() {
		return nil, nil, cost,
			fmt.Errorf("storage/badger: %w: write of %d keys and %d inline bytes exceeds the transaction "+
				"limits of %d keys and %d bytes",
				storage.ErrInvalidAppend, cost.Keys, cost.Bytes, storage.MaxKeys, storage.MaxBytes)
	}
	return steps, after, cost, nil
}

func planAppend(a *storage.Append, before replicaRecord) (p plannedAppend, err error) {
	p = plannedAppend{Append: a, before: before, after: replicaRecord{chunks: before.chunks}}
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

// putAppend adds p to txn. deleteBudget is the remaining number of truncated keys that txn may
// delete.
func (s *Store) putAppend(txn *badger.Txn, p *plannedAppend, deleteBudget *int) error {
	r := p.State.Replica
	switch {
	case p.after.Removed:
		return s.putRemoval(txn, p)
	case p.Quarantine && !p.before.Known: // the missing record already makes the replica suspect
		return nil
	case p.Quarantine:
		return txn.Set(replicaKey('H', r), encodeRecord(p.after))
	}
	g := p.State.Generation
	w := s.sizes.forReplica(r, g)
	w.log.addEntries(p.Entries)
	w.next.addEntries(p.NextEntries)
	if err := errors.Join(s.putEntries(txn, r, g, p.Entries), s.putEntries(txn, r, g+1, p.NextEntries)); err != nil {
		return err
	}
	if err := s.truncate(txn, p, deleteBudget); err != nil {
		return err
	}
	trimmed := trimmedRange(p.before, p.after)
	if trimmed.generation == w.generation {
		trimmed.bytes = w.log.bytesBetween(trimmed.from-1, trimmed.to-1)
	}
	s.queueDeletion(trimmed)
	s.queueDeletion(abandonedRanges(p.before, p.after)...)
	if p.chunks != nil {
		w.checkpoint = sizeOfChunks(p.chunks)
		if err := putChunks(txn, r, p.chunks, p.before.chunks); err != nil {
			return err
		}
	}
	return txn.Set(replicaKey('H', r), encodeRecord(p.after))
}

func (s *Store) putEntries(txn *badger.Txn, r storage.ReplicaID, generation uint32, entries []*raftpb.Entry) error {
	for _, e := range entries {
		value := encodeEntry(s.scratch.alloc(sealBytes+entryHeaderBytes+len(e.Data)), e)
		s.reclaim.observeEntrySize(len(value))
		if err := txn.Set(entryKey(r, generation, e.GetIndex()), value); err != nil {
			return err
		}
	}
	return nil
}

// maxTruncateKeys is the maximum number of truncated keys that one Write deletes immediately. The
// rest are unreadable and are deleted later, unless the log reuses them.
const maxTruncateKeys = 2000

// truncate deletes the entries above the replica's new last index.
func (s *Store) truncate(txn *badger.Txn, p *plannedAppend, deleteBudget *int) error {
	before, after := p.before.State, p.State
	if !p.before.Known || before.Generation != after.Generation {
		return nil
	}
	from, to := max(after.Last.Index, before.Start.Index)+1, before.Last.Index+1
	for ; from < to && *deleteBudget > 0; from++ {
		if err := txn.Delete(entryKey(after.Replica, after.Generation, from)); err != nil {
			return err
		}
		*deleteBudget--
	}
	s.queueDeletion(keyRange{replica: after.Replica, generation: after.Generation, from: from, to: to})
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
	s.queueDeletion(trimmedRange(p.before, p.after))
	s.queueDeletion(abandonedRanges(p.before, p.after)...)
	s.releaseQuarantined(r)
	return txn.Set(replicaKey('X', r), sealValue(newValueBuffer(0)))
}

// publish installs durable records in memory. The caller must hold s.mu.
func (s *Store) publish(after map[storage.ReplicaID]replicaRecord) {
	for r, h := range after {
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
func valueLogBytes(steps []plannedAppend) (bytes int64) {
	for i := range steps {
		for _, entries := range [...][]*raftpb.Entry{steps[i].Entries, steps[i].NextEntries} {
			for _, e := range entries {
				if n := sealBytes + entryHeaderBytes + len(e.Data); n >= valueThreshold {
					bytes += int64(n)
				}
			}
		}
	}
	return bytes
}

// minColdEntryBytes is the minimum size of an entry that is evicted from the page cache. Smaller
// entries are slow to read from disk, and coordinators load them on failover.
const minColdEntryBytes = 8 << 10

// coldEntries returns the keys and total size of the entries that may be evicted from the page
// cache.
func coldEntries(steps []plannedAppend) (keys [][]byte, bytes int64) {
	for i := range steps {
		a := steps[i].Append
		for _, e := range a.Entries {
			if a.Cold && len(e.Data) >= minColdEntryBytes {
				keys = append(keys, entryKey(a.State.Replica, a.State.Generation, e.GetIndex()))
				bytes += int64(sealBytes + entryHeaderBytes + len(e.Data))
			}
		}
	}
	return keys, bytes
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
