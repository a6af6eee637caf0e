package badger

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
)

// keyRange is a range [from, to) of obsolete entry keys of one replica.
type keyRange struct {
	replica    storage.ReplicaID
	generation uint32
	from, to   uint64
	bytes      int64 // estimated entry size in total
}

// deletionQueue holds obsolete keys. Each Write deletes a limited number, which bounds the
// transaction size. The queue is not persisted; Open rebuilds it.
type deletionQueue struct {
	list []keyRange
	// quarantined holds the keys of suspect replicas, retained for diagnosis until the replica is
	// removed.
	quarantined map[storage.ReplicaID][]keyRange
}

// add queues a range, merging it with the last range if they are adjacent.
func (q *deletionQueue) add(s keyRange) {
	if s.from >= s.to {
		return
	}
	q.list = appendRange(q.list, s)
}

func appendRange(list []keyRange, s keyRange) []keyRange {
	if n := len(list); n > 0 {
		last := &list[n-1]
		if last.replica == s.replica && last.generation == s.generation && last.to == s.from {
			last.to, last.bytes = s.to, last.bytes+s.bytes
			return list
		}
	}
	return append(list, s)
}

// releaseQuarantined queues the retained keys of a removed replica for deletion.
func (s *Store) releaseQuarantined(r storage.ReplicaID) {
	for _, keys := range s.garbage.quarantined[r] {
		s.garbage.add(keys)
	}
	delete(s.garbage.quarantined, r)
}

// maxDeletesPerTxn is the maximum number of keys deleted by one Write or Reclaim.
const maxDeletesPerTxn = 2000

// deleteGarbage adds up to n deletions to txn and returns their estimated size. Keys that a log has
// reused since they were queued are skipped.
func (s *Store) deleteGarbage(txn *badger.Txn, updates replicaUpdates, n int) (bytes int64, err error) {
	g, deleted := &s.garbage, 0
	for scanned := 0; scanned < 4*maxDeletesPerTxn && deleted < n && len(g.list) > 0; scanned++ {
		d := &g.list[0]
		if d.from == d.to {
			g.list = g.list[1:]
			continue
		}
		entrySize := d.bytes / int64(d.to-d.from)
		if h := s.recordAfter(updates, d.replica); !h.isLoose(d.generation, d.from) {
			if err := txn.Delete(entryKey(d.replica, d.generation, d.from)); err != nil {
				return bytes, err
			}
			deleted++
			bytes += entrySize
		}
		d.from++
		d.bytes -= entrySize
	}
	return bytes, nil
}
