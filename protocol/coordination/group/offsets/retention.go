package offsets

import (
	"cmp"
	"slices"
)

// ApplyRetention implements coordination.StateMachine. It deletes expired offsets (KIP-211) and
// empty groups without offsets. The retention period starts:
//   - in an empty group, at the commit or the last member's departure, whichever is later;
//   - in an active group, at the commit, and only for unsubscribed topics.
//
// A client-specified retention always starts at the commit. Offsets with a pending transactional
// update are retained, as are their groups.
//
// The scan pauses after maxTombstonesPerScan records and resumes at the next call.
func (mgr *Manager) ApplyRetention(now int64) (more bool) {
	mgr.expireProducers(now)
	if mgr.deleteSomePlaceholders() {
		return true
	}

	ids := matchingGroupIDs(mgr.groups, anyGroup)
	written := 0
	from, _ := slices.BinarySearch(ids, mgr.retentionCursor)
	for _, id := range slices.Concat(ids[from:], ids[:from]) {
		if written >= maxTombstonesPerScan {
			mgr.retentionCursor = id
			return true
		}

		g := mgr.groups[id]
		retentionStart, ok := g.membership.OffsetRetentionStart()
		if !ok {
			continue
		}

		cutoff := now - mgr.config.RetentionMS()
		keys := g.offsetKeys(func(k offsetKey, o committedOffset) bool {
			return o.isExpired(now, cutoff, retentionStart(k.topic)) && !g.hasPendingOffset(k)
		})
		records := g.offsetTombstones(keys)
		expiresAllOffsets := len(keys) == len(g.offsets) && len(g.pendingOffsets) == 0
		if g.membership.IsEmpty() && expiresAllOffsets {
			records = append(records, g.membership.Tombstones()...)
		}

		if err := mgr.writer.WriteAll(id, records); err != nil {
			return false // retry in a later scan
		}
		written += len(records)
	}

	mgr.retentionCursor = ""
	return false
}

// maxTombstonesPerScan is a soft limit on the records written per ApplyRetention call, which blocks
// requests.
const maxTombstonesPerScan = 10_000

// isExpired reports whether an unused offset has reached its explicit expiration time or, without
// one, whether both its commit time and retentionStart precede cutoff.
func (o committedOffset) isExpired(now, cutoff, retentionStart int64) bool {
	switch {
	case retentionStart == RetainIndefinitely:
		return false
	case o.expireTime != 0:
		return now >= o.expireTime
	}
	return max(o.commitTime, retentionStart) < cutoff
}

func everyOffset(offsetKey, committedOffset) bool { return true }

// offsetKeys returns the sorted keys of the committed offsets that satisfy ok.
func (g *Group) offsetKeys(ok func(offsetKey, committedOffset) bool) []offsetKey {
	var keys []offsetKey
	for k, o := range g.offsets.all() {
		if ok(k, o) {
			keys = append(keys, k)
		}
	}

	slices.SortFunc(keys, compareOffsetKeys)
	return keys
}

func compareOffsetKeys(a, b offsetKey) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}
