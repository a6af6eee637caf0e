package clusterhealth

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// ConfirmISRs removes a node from an ISR unless its report confirms the replica that the leader has
// announced. A leader retains a silent replica until a timeout, during which the node can restart
// without that replica or with its empty replacement.
//
// A node without a report is already a problem for Assess, so only StopBlockers excludes it.
func (snap *Snapshot) ConfirmISRs(isAnnounced func(storage.RaftGroupID, storage.ReplicaID) bool) {
	for id := range snap.Image.Nodes {
		r, ok := snap.Reports[id]
		if !ok {
			snap.unreported = append(snap.unreported, id)
		}
		slices.Sort(r.Confirmed) // for the binary search in isConfirmedOrUnreported
	}

	leader := snap.Leader
	snap.Leader = func(g storage.RaftGroupID) Leader {
		l := leader(g)
		part := snap.Image.RaftGroup(g)
		if part == nil {
			return l
		}

		members := part.Members()
		isUnconfirmed := func(node metadata.NodeID) bool {
			return !slices.ContainsFunc(members, func(r metadata.Replica) bool {
				return r.Node == node && !r.Lost && isAnnounced(g, r.ID) && snap.isConfirmedOrUnreported(r)
			})
		}

		if slices.ContainsFunc(l.InSync, isUnconfirmed) {
			l.InSync = slices.DeleteFunc(slices.Clone(l.InSync), isUnconfirmed)
			l.CaughtUp = intersect(l.CaughtUp, l.InSync)
		}
		return l
	}
}

func (snap *Snapshot) isConfirmedOrUnreported(r metadata.Replica) bool {
	_, confirmed := slices.BinarySearch(snap.Reports[r.Node].Confirmed, r.ID)
	return confirmed || slices.Contains(snap.unreported, r.Node)
}
