package badger

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// replicaUpdate is the net effect of a transaction on one replica.
type replicaUpdate struct {
	before, after replicaRecord
	// added holds the new entries of after's current and next generations. Each slice is a suffix of
	// its log. placeEntries removes the entries that it assigns to extents.
	added [2][]*raftpb.Entry
	cold  bool
}

// replicaUpdates holds the updates of one transaction.
type replicaUpdates map[storage.ReplicaID]*replicaUpdate

// updateFor returns the update of replica r, adding an empty update if necessary.
func (s *Store) updateFor(updates replicaUpdates, r storage.ReplicaID) *replicaUpdate {
	if updates[r] == nil {
		h := s.lookupRecord(r) // no lock needed: only the writer modifies records
		updates[r] = &replicaUpdate{before: h, after: h}
	}
	return updates[r]
}

// recordAfter returns the record that replica r has once updates are applied.
func (s *Store) recordAfter(updates replicaUpdates, r storage.ReplicaID) replicaRecord {
	if u := updates[r]; u != nil {
		return u.after
	}
	return s.records[r]
}

// addedTo returns the new entries of a generation.
func (u *replicaUpdate) addedTo(generation uint32) []*raftpb.Entry {
	if i := generation - u.after.State.Generation; i < 2 {
		return u.added[i]
	}
	return nil
}

// merge applies the replica's next append.
func (u *replicaUpdate) merge(p *plannedAppend) {
	switch g := p.State.Generation; {
	case p.Remove:
		u.added = [2][]*raftpb.Entry{}
	case !p.Quarantine:
		u.added = [2][]*raftpb.Entry{
			mergeEntries(p.after.logRange(g), u.addedTo(g), p.Entries),
			mergeEntries(p.after.logRange(g+1), u.addedTo(g+1), p.NextEntries),
		}
		u.cold = p.Cold
	}
	u.after = p.after
}

// mergeEntries returns the older entries that remain in log, followed by the newer entries.
func mergeEntries(log indexRange, older, newer []*raftpb.Entry) []*raftpb.Entry {
	log.to -= uint64(len(newer))
	all := rangeOf(log.generation, older)
	kept := all.intersect(log)
	if kept.count() == 0 {
		return newer
	}
	return slices.Concat(older[kept.from-all.from:kept.to-all.from], newer)
}

// retained returns the part of a generation's updated log that precedes the new entries.
func (u *replicaUpdate) retained(generation uint32) indexRange {
	log := u.after.logRange(generation)
	log.to -= uint64(len(u.addedTo(generation)))
	return log
}

// startsEpoch reports whether the update does more than extend the logs and trim the current log.
func (u *replicaUpdate) startsEpoch() bool {
	g := u.before.State.Generation
	staged := u.before.logRange(g + 1)
	return u.before.Known && (u.after.State.Generation != g || u.retained(g).to < u.before.logRange(g).to ||
		staged.intersect(u.retained(g+1)).count() < staged.count())
}

// placeEntries computes the updated layout, and moves a log's new entries to batch if they have at
// least minBytes.
func (s *Store) placeEntries(r storage.ReplicaID, u *replicaUpdate, minBytes int64, batch *extentBatch) {
	h := &u.after
	if u.startsEpoch() {
		h.epoch++
	}
	h.spans = nil
	for _, old := range u.before.spans {
		kept := old.intersect(u.retained(old.generation))
		if kept.count() > 0 {
			h.spans = append(h.spans, span{kept, old.epoch})
		}
		for _, dropped := range appendDifference(nil, old.indexRange, kept) {
			s.queueRelease(r, span{dropped, old.epoch})
		}
	}
	for i, entries := range u.added {
		if s.extents.writable.Load() && encodedBytes(entries) >= minBytes && len(h.looseRanges()) <= maxLooseRanges {
			g := h.State.Generation + uint32(i)
			batch.add(r, g, h.epoch, entries, u.cold)
			h.addSpan(rangeOf(g, entries))
			u.added[i] = nil
		}
	}
}

// queueObsoleteEntries queues the keys of the entries that are no longer loose for deletion, and
// updates looseBytes. It must run before the update is applied to s.sizes.
func (s *Store) queueObsoleteEntries(r storage.ReplicaID, u *replicaUpdate) {
	before, after := u.before.looseRanges(), u.after.looseRanges()
	var obsolete []indexRange
	var count uint64
	for _, loose := range before {
		obsolete, count = appendDifference(obsolete, loose, after...), count+loose.count()
	}
	remaining := u.before.looseBytes
	for _, o := range obsolete {
		bytes := int64(float64(u.before.looseBytes) * float64(o.count()) / float64(count))
		if w := s.sizes.replicas[r]; w != nil && w.generation == o.generation && len(u.before.spans) == 0 {
			// The size index is more accurate, unless its samples include packed entries.
			bytes = w.log.bytesBetween(o.from-1, o.to-1) + int64(o.count())*entryOverheadBytes
		}
		s.garbage.add(keyRange{r, o.generation, o.from, o.to, bytes})
		remaining -= bytes
	}
	if len(after) == 0 {
		remaining = 0
	}
	u.after.looseBytes = max(remaining, 0) + encodedBytes(u.added[0]) + encodedBytes(u.added[1])
}
