package health

import (
	"slices"

	"github.com/troupe-mq/troupe/storage"
)

// ConfirmISRs removes a node from an ISR unless its report confirms the replica that the leader has
// announced. A leader retains a silent replica until a timeout, during which the node can restart
// without that replica or with its empty replacement.
//
// A node without a report is already a problem for Assess, so only StopBlockers excludes it.
func (snap *Snapshot) ConfirmISRs(isAnnounced func(storage.RaftGroupID, storage.ReplicaID) bool) {
	confirmed := make(map[storage.ReplicaID]bool)
	for id := range snap.Image.Nodes {
		r, ok := snap.Reports[id]
		if !ok {
			snap.unreported = append(snap.unreported, id)
		}
		for _, replica := range r.Confirmed {
			confirmed[replica] = true
		}
	}
	leader := snap.Leader
	snap.Leader = func(g storage.RaftGroupID) Leader {
		l, part := leader(g), snap.Image.RaftGroup(g)
		if part == nil {
			return l
		}
		announced := l.InSync
		l.InSync = nil
		for _, r := range part.Members() {
			if !r.Lost && slices.Contains(announced, r.Node) && isAnnounced(g, r.ID) &&
				(confirmed[r.ID] || slices.Contains(snap.unreported, r.Node)) {
				l.InSync = append(l.InSync, r.Node)
			}
		}
		return l
	}
}
