package world

import (
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// moveHistory holds the observed assignments of a Raft group. The checks of invariant 23 use it instead of
// metadata.Move, so that they also detect a wrong origin.
type moveHistory struct {
	assignments  [][]metadata.NodeID // every distinct set of voter nodes, each sorted
	target       []metadata.NodeID   // voter nodes in the newest image
	originVoters int                 // voter count in the newest image without a reconfiguration
	lost         []storage.ReplicaID
}

// RecordReassignment notes that an operator is about to request an assignment with the given number of voters.
func (w *World) RecordReassignment(voters int) {
	w.Checks.minRequestedVoters = min(w.Checks.minRequestedVoters, voters)
}

// checkAssignment records an assignment, and verifies that it has no fewer voters than both the origin and any
// operator's request. The voter count of the metadata Raft group follows the cluster size instead.
func (w *World) checkAssignment(part *metadata.Partition, newest bool) {
	h := &w.Checks.RaftGroup(part.RaftGroup).moves
	nodes := part.VoterNodes()
	slices.Sort(nodes)
	if !h.wasAssigned(nodes) {
		h.assignments = append(h.assignments, nodes)
	}
	for _, r := range part.Leaving {
		if r.Lost && !slices.Contains(h.lost, r.ID) {
			h.lost = append(h.lost, r.ID)
		}
	}

	if !newest {
		return
	}
	minVoters := min(h.originVoters, w.Checks.minRequestedVoters)
	if part.RaftGroup != metadata.MetaRaftGroup && len(nodes) < minVoters {
		w.ReportViolation(SafeMoves, "%s-%d had %d voters and is assigned to %v, which no operator requested",
			part.Topic, part.Index, h.originVoters, nodes)
	}

	h.target = nodes
	if !part.IsReconfiguring() {
		h.originVoters = len(nodes)
	}
}

func (h *moveHistory) wasAssigned(nodes []metadata.NodeID) bool {
	return slices.ContainsFunc(h.assignments, func(a []metadata.NodeID) bool { return slices.Equal(a, nodes) })
}

// checkVoterChange verifies the change of a leader's voters between two views. The new voters must be the target of a
// move, which may have been superseded, or be as safe as either the previous voters or the current target.
func (w *World) checkVoterChange(v, before *replica.View) {
	if before == nil || before.Conf == v.Conf {
		return
	}

	k := w.Checks.RaftGroup(v.RaftGroup)
	h := &k.moves
	from := k.sortedNodes(before.Conf.GetVoters())
	to := k.sortedNodes(v.Conf.GetVoters())
	if h.wasAssigned(to) {
		return
	}

	hadLostVoter := slices.ContainsFunc(h.lost, func(r storage.ReplicaID) bool {
		return slices.Contains(before.Conf.GetVoters(), uint64(r))
	})
	losesVoters := len(to) < min(len(from), len(h.target))
	losesRackTolerance := w.rackTolerance(to) < min(w.rackTolerance(from), w.rackTolerance(h.target))
	if losesVoters || (losesRackTolerance && !hadLostVoter) {
		w.ReportViolation(SafeMoves,
			"Raft group %d moves from nodes %v to %v through %v, which tolerates fewer failures",
			v.RaftGroup, from, h.target, to)
	}
}

// sortedNodes returns the nodes of the given replicas.
func (h *groupHistory) sortedNodes(replicas []uint64) (nodes []metadata.NodeID) {
	for _, r := range replicas {
		nodes = append(nodes, h.members[storage.ReplicaID(r)])
	}
	slices.Sort(nodes)
	return nodes
}

// rackTolerance returns the number of arbitrary racks that can fail while a majority of the voters remains.
func (w *World) rackTolerance(voters []metadata.NodeID) (racks int) {
	byRack := make(map[string]int)
	for _, n := range voters {
		byRack[w.Rack(n)]++
	}

	remaining := len(voters)
	for _, n := range slices.Backward(slices.Sorted(maps.Values(byRack))) {
		remaining -= n
		if remaining > len(voters)/2 {
			racks++
		}
	}
	return racks
}
