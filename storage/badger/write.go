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

// step is one append of a Write with what is held before and after it.
type step struct {
	*storage.Append
	before, after replicaRecord
	chunks        [][]byte // of the checkpoint, if there is a new one
}

// Write implements storage.Store.
func (s *Store) Write(appends []storage.Append) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	s.writer.Lock()
	defer s.writer.Unlock()
	return s.write(s.version+1, appends, nil)
}

// write performs appends, and replaces the node's record if one is given, in one transaction of a
// number. The caller has entered, and is the writer.
func (s *Store) write(number uint64, appends []storage.Append, n *storage.Node) error {
	steps, after, cost, err := s.plan(appends)
	if err != nil {
		return err
	}
	s.scratch.reset()
	coldKeys, coldBytes := coldOf(steps)
	var cold files.Stretch
	if !s.reclaim.collects() { // a collection writes to the value log, and begins only behind this
		cold = s.prefill.Prepare(inValueLog(steps), coldBytes)
	}
	left := truncateKeys
	err = s.commitAs(number, func(txn *badger.Txn) error {
		if n != nil {
			if err := putNode(txn, *n); err != nil {
				return err
			}
		}
		for i := range steps {
			if err := s.put(txn, &steps[i], &left); err != nil {
				a := steps[i].State
				return fmt.Errorf("storage/badger: replica %d of shard %d: %w", a.Replica, a.RaftGroup, err)
			}
		}
		defer compat.WriteLast(txn, coldKeys)
		return s.housekeep(txn, after, deletions(int(number-s.version), len(steps), cost))
	}, func() { s.publish(after) })
	if err != nil {
		return err
	}
	s.evictor.Add(cold)
	s.reclaim.consider(s)
	return nil
}

// plan decides about all appends before any is performed. It also returns the records as they will
// be, and what the appends cost.
func (s *Store) plan(appends []storage.Append) (_ []step, _ map[storage.ReplicaID]replicaRecord, cost storage.Cost, _ error) {
	steps := make([]step, len(appends))
	after := make(map[storage.ReplicaID]replicaRecord, len(appends))
	for i := range appends {
		a := &appends[i]
		r := a.State.Replica
		before, ok := after[r]
		if !ok {
			before = s.held(r) // only the writer, which this is, changes it
		}
		p, err := newStep(a, before)
		if err != nil {
			return nil, nil, cost, fmt.Errorf("storage/badger: replica %d of shard %d: %w", r, a.State.RaftGroup, err)
		}
		steps[i], after[r] = p, p.after
		cost = cost.Plus(a.Cost())
	}
	if !cost.Fits() {
		return nil, nil, cost, fmt.Errorf("storage/badger: %w: a write of %d keys and %d small bytes exceeds %d and %d, and split it would not be one: merge less",
			storage.ErrInvalidAppend, cost.Keys, cost.Bytes, storage.MaxKeys, storage.MaxBytes)
	}
	return steps, after, cost, nil
}

func newStep(a *storage.Append, before replicaRecord) (p step, err error) {
	p = step{Append: a, before: before, after: replicaRecord{chunks: before.chunks}}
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

// put adds a step to a transaction. left is how many deletions of truncated keys the transaction
// still takes.
func (s *Store) put(txn *badger.Txn, p *step, left *int) error {
	r := p.State.Replica
	switch {
	case p.after.Removed:
		return s.putRemoval(txn, p)
	case p.Quarantine && !p.before.Known: // it has no record to say so in, and is suspect for that
		return nil
	case p.Quarantine:
		return txn.Set(replicaKey('H', r), encodeRecord(p.after))
	}
	g := p.State.Generation
	w := s.ledger.forReplica(r, g)
	w.log.addEntries(p.Entries)
	w.next.addEntries(p.NextEntries)
	if err := errors.Join(s.putEntries(txn, r, g, p.Entries), s.putEntries(txn, r, g+1, p.NextEntries)); err != nil {
		return err
	}
	if err := s.truncate(txn, p, left); err != nil {
		return err
	}
	gone := trimmedRange(p.before, p.after)
	if gone.generation == w.generation {
		gone.bytes = w.log.bytesBetween(gone.from-1, gone.to-1)
	}
	s.queueDeletion(gone)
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
		value := encodeEntry(s.scratch.take(sealBytes+entryHeaderBytes+len(e.Data)), e)
		s.reclaim.weigh(len(value))
		if err := txn.Set(entryKey(r, generation, e.GetIndex()), value); err != nil {
			return err
		}
	}
	return nil
}

// truncateKeys is how many keys above a new end are deleted with the Write that sets it. What is
// beyond lies unread above the end, and is deleted later unless the log grew over it.
const truncateKeys = 2000

// truncate deletes what the replica's log held above its new end.
func (s *Store) truncate(txn *badger.Txn, p *step, left *int) error {
	before, after := p.before.State, p.State
	if !p.before.Known || before.Generation != after.Generation {
		return nil
	}
	from, to := max(after.Last.Index, before.Start.Index)+1, before.Last.Index+1
	for ; from < to && *left > 0; from++ {
		if err := txn.Delete(entryKey(after.Replica, after.Generation, from)); err != nil {
			return err
		}
		*left--
	}
	s.queueDeletion(keyRange{replica: after.Replica, generation: after.Generation, from: from, to: to})
	return nil
}

// putRemoval deletes a replica's records and leaves a tombstone; its entries follow little by
// little.
func (s *Store) putRemoval(txn *badger.Txn, p *step) error {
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

// publish takes durable records into memory. The caller holds mu.
func (s *Store) publish(after map[storage.ReplicaID]replicaRecord) {
	for r, h := range after {
		s.records[r] = h
		s.ledger.updateTotal(r, h)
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

// inValueLog is how many bytes at least a Write adds to the value log.
func inValueLog(steps []step) (bytes int64) {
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

// coldEntry is the least data of an entry that leaves the kernel's cache. Smaller ones would come
// back from the disk slowly, and are what a coordinator loads when it takes over.
const coldEntry = 8 << 10

// coldOf returns the keys of those entries of a Write that need not stay cached, and their bytes.
func coldOf(steps []step) (keys [][]byte, bytes int64) {
	for i := range steps {
		a := steps[i].Append
		for _, e := range a.Entries {
			if a.Cold && len(e.Data) >= coldEntry {
				keys = append(keys, entryKey(a.State.Replica, a.State.Generation, e.GetIndex()))
				bytes += int64(sealBytes + entryHeaderBytes + len(e.Data))
			}
		}
	}
	return keys, bytes
}

// keepScratch is the largest scratch that is kept for the next Write.
const keepScratch = 8 << 20

// scratch is memory for the values of one Write. Badger copies them before the Write returns.
type scratch struct {
	b    []byte
	used int
}

func (s *scratch) reset() {
	if s.used > len(s.b) {
		s.b = make([]byte, min(s.used+s.used/4, keepScratch))
	}
	s.used = 0
}

// take returns n bytes of room, empty.
func (s *scratch) take(n int) []byte {
	from := s.used
	s.used += n
	if s.used > len(s.b) {
		return make([]byte, 0, n)
	}
	return s.b[from:from:s.used]
}
