package clusterhealth

import (
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// PendingRepair is a replica with damaged entries (ADR 39).
type PendingRepair struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Replica   storage.ReplicaID   `json:"Replica"`
	// RuledOut lists the members that have replied that they have no intact copy of these entries.
	// Any other member may have the last one.
	RuledOut []storage.ReplicaID `json:"RuledOut,omitempty"`
}

// lastCopyReason names no resource, because the public disruption check returns it.
const lastCopyReason = "this node may have the last intact copy of records that await their repair on another node"

// LastCopyImpact describes the result of GroupsNeedingCopy.
func LastCopyImpact(i *metadata.Image, reports map[metadata.NodeID]Report, n metadata.NodeID) (consequences []string) {
	for _, g := range GroupsNeedingCopy(i, reports, n) {
		consequences = append(consequences, PartitionName(i.RaftGroup(g))+": "+lastCopyReason)
	}
	return consequences
}

// GroupsNeedingCopy returns the sorted Raft groups for which node n may have the last intact copy
// of entries that another replica needs for its repair.
//
// A damaged node without a report needs no rule. Each member that it has asked for a copy has
// supplied one, reports its own damage, or is not caught up, and the quorum checks cover the rest.
func GroupsNeedingCopy(i *metadata.Image, reports map[metadata.NodeID]Report, n metadata.NodeID) []storage.RaftGroupID {
	atRisk := make(map[storage.RaftGroupID]bool)
	for _, report := range reports {
		for _, repair := range report.PendingRepairs {
			if repair.mayNeed(i, n) {
				atRisk[repair.RaftGroup] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(atRisk))
}

// mayNeed reports whether the repair may depend on the replica on node n.
func (p PendingRepair) mayNeed(i *metadata.Image, n metadata.NodeID) bool {
	part := i.RaftGroup(p.RaftGroup)
	if part == nil {
		return false // The topic was deleted.
	}

	isDamaged := func(r metadata.Replica) bool { return r.ID == p.Replica }
	isPossibleSource := func(r metadata.Replica) bool {
		return r.Node == n && !isDamaged(r) && !i.IsReplicaLost(r) && !slices.Contains(p.RuledOut, r.ID)
	}
	return slices.ContainsFunc(part.Members(), isDamaged) && slices.ContainsFunc(part.Members(), isPossibleSource)
}
