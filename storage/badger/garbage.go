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
	bytes      int64 // estimated entry size in total; 0 if unknown
}

// trimmedRange returns the entries made obsolete by a trim, removal or generation change.
func trimmedRange(before, after replicaRecord) keyRange {
	b := before.State
	if !before.Known {
		return keyRange{}
	}
	end := b.Last.Index + 1
	if after.Known && after.State.Generation == b.Generation {
		end = min(end, after.State.Start.Index+1)
	}
	return keyRange{replica: b.Replica, generation: b.Generation, from: b.Start.Index + 1, to: end}
}

// abandonedRanges returns the staged next-generation entries that are neither staged nor in the log
// after the update.
func abandonedRanges(before, after replicaRecord) []keyRange {
	b, a := before.State, after.State
	from, to := b.Next.Start.Index+1, b.Next.Last.Index+1
	if !before.Known || from >= to {
		return nil
	}
	kept := storage.LogRange{}
	switch {
	case after.Known && a.Generation == b.Generation:
		kept = a.Next
	case after.Known && a.Generation == b.Generation+1:
		kept = storage.LogRange{Start: a.Start, Last: a.Last}
	}
	if kept.Last.Index < from || kept.Start.Index+1 >= to {
		return []keyRange{{replica: b.Replica, generation: b.Generation + 1, from: from, to: to}}
	}
	return []keyRange{
		{replica: b.Replica, generation: b.Generation + 1, from: from, to: kept.Start.Index + 1},
		{replica: b.Replica, generation: b.Generation + 1, from: kept.Last.Index + 1, to: to},
	}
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
func (g *deletionQueue) add(s keyRange) {
	if s.from >= s.to {
		return
	}
	g.list = appendRange(g.list, s)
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

// queueDeletion queues ranges for deletion. Unknown sizes are estimated from the average entry
// size.
func (s *Store) queueDeletion(all ...keyRange) {
	for _, g := range all {
		if g.bytes == 0 && g.from < g.to {
			g.bytes = int64(g.to-g.from) * s.reclaim.averageEntrySize()
		}
		s.garbage.add(g)
	}
}

// releaseQuarantined queues the retained keys of a removed replica for deletion.
func (s *Store) releaseQuarantined(r storage.ReplicaID) {
	s.queueDeletion(s.garbage.quarantined[r]...)
	delete(s.garbage.quarantined, r)
}

// maxDeletesPerTxn is the maximum number of keys deleted by one Write or Reclaim.
const maxDeletesPerTxn = 2000

// deleteGarbage adds up to n deletions to txn and returns their estimated size. after holds the
// records updated by the current Write. Keys that a log has reused since they were queued are
// skipped.
func (s *Store) deleteGarbage(
	txn *badger.Txn, after map[storage.ReplicaID]replicaRecord, n int,
) (bytes int64, err error) {
	g, deleted := &s.garbage, 0
	for scanned := 0; scanned < 4*maxDeletesPerTxn && deleted < n && len(g.list) > 0; scanned++ {
		d := &g.list[0]
		if d.from == d.to {
			g.list = g.list[1:]
			continue
		}
		entrySize := d.bytes / int64(d.to-d.from)
		if !s.isLiveEntry(d.replica, d.generation, d.from, after) {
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

// isLiveEntry reports whether an entry is in use once the updates in after are applied.
func (s *Store) isLiveEntry(
	r storage.ReplicaID, generation uint32, index uint64, after map[storage.ReplicaID]replicaRecord,
) bool {
	h, ok := after[r]
	if !ok {
		h = s.records[r] // no lock needed: only the writer modifies records
	}
	return h.Known && containsEntry(h.State, generation, index)
}

// containsEntry reports whether an entry is in the current log or the staged next generation.
func containsEntry(s storage.State, generation uint32, index uint64) bool {
	switch generation {
	case s.Generation:
		return index > s.Start.Index && index <= s.Last.Index
	case s.Generation + 1:
		return index > s.Next.Start.Index && index <= s.Next.Last.Index
	}
	return false
}
