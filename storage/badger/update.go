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
	// its log.
	added  [2][]*raftpb.Entry
	staged []StagedPack // for the placeholders in added
	placement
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

// addedTo returns the new entries of a generation.
func (u *replicaUpdate) addedTo(generation uint32) []*raftpb.Entry {
	// For an older generation, the unsigned difference wraps around and is out of range too.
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
	if !u.before.Known {
		return false
	}

	g := u.before.State.Generation
	staged := u.before.logRange(g + 1)
	switchesGeneration := u.after.State.Generation != g
	truncatesLog := u.retained(g).to < u.before.logRange(g).to
	dropsStaged := staged.intersect(u.retained(g+1)).count() < staged.count()
	return switchesGeneration || truncatesLog || dropsStaged
}

// packEntries computes the updated layout, and appends the new entries to packs.
func (s *Store) packEntries(packs []newPack, r storage.ReplicaID, u *replicaUpdate) []newPack {
	h := &u.after
	if u.startsEpoch() {
		h.epoch++
	}

	h.spans = nil
	for _, old := range u.before.spans {
		kept := old.intersect(u.retained(old.generation))
		if kept.count() > 0 {
			h.spans = append(h.spans, span{indexRange: kept, epoch: old.epoch})
		}

		for _, dropped := range old.around(kept) {
			if dropped.count() > 0 && !h.Removed {
				s.queueDeletion(r, span{indexRange: dropped, epoch: old.epoch})
			}
		}
	}

	for i, entries := range u.added {
		added := rangeOf(h.State.Generation+uint32(i), entries)
		h.addSpan(added)
		packs = u.packAdded(packs, r, span{indexRange: added, epoch: h.epoch}, entries)
	}
	return packs
}
