package leadership

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// IsIneligible reports whether a node must not hold leaderships because it is stopping, fenced,
// impaired, in maintenance or low on disk space.
func (mgr *Manager) IsIneligible(id metadata.NodeID) bool {
	return mgr.isStoppingOrInactive(id) || mgr.space.IsLow(id) || id == mgr.nodeCtx.ID && mgr.isUnhealthy()
}

// isUnhealthy reports whether this node is fenced or impaired.
func (mgr *Manager) isUnhealthy() bool { return mgr.nodeCtx.Fenced() || mgr.nodeCtx.Impairment() != "" }

// isStoppingOrInactive reports whether a node is stopping or its administrative state is not
// active.
func (mgr *Manager) isStoppingOrInactive(id metadata.NodeID) bool {
	node := mgr.nodeCtx.Image().Nodes[id]
	return mgr.stopping.Has(id) || node != nil && node.State != metadata.Active
}

// transferIfIneligible transfers all leaderships away if this node is ineligible, and notifies the
// local replicas whether they should campaign.
func (mgr *Manager) transferIfIneligible(wasIneligible bool) (ineligible bool) {
	ineligible = mgr.IsIneligible(mgr.nodeCtx.ID)
	if ineligible || wasIneligible {
		rest := &replica.SetDraining{On: ineligible}
		mgr.replicas.Each(func(r *replica.Ref) { r.Send(rest) })
	}
	if !ineligible {
		return false
	}
	for _, r := range mgr.transferableLeaders() {
		if to := mgr.successor(r.RaftGroup, r.View()); to != 0 {
			r.Send(&replica.TransferLeadership{To: to})
		}
	}
	if wasIneligible && mgr.nodeCtx.Impairment() != "" { // transfers are faster, so they get one round first
		mgr.resignStalledLeaders()
	}
	return true
}

// resignStalledLeaders ends the stalled leaderships that other nodes can take over. A transfer is
// impossible if the leader cannot apply its first entry or deliver its log to a follower.
func (mgr *Manager) resignStalledLeaders() {
	mgr.replicas.Each(func(r *replica.Ref) {
		if r.IsStalled() && mgr.hasHealthyRemoteQuorum(r) {
			r.Send(&replica.Resign{})
		}
	})
}

// hasHealthyRemoteQuorum reports whether a majority of the voters is on connected peers that are not
// stopping, fenced or impaired.
func (mgr *Manager) hasHealthyRemoteQuorum(r *replica.Ref) bool {
	voters, healthy := r.View().Conf.GetVoters(), 0
	for _, m := range r.Members() {
		if slices.Contains(voters, uint64(m.Replica)) && m.Node != mgr.nodeCtx.ID && mgr.nodeCtx.Alive(m.Node) &&
			!mgr.stopping.Has(m.Node) {
			healthy++
		}
	}
	return 2*healthy > len(voters)
}

// HasStalledLeader reports whether any local leader has stopped applying its entries.
func (mgr *Manager) HasStalledLeader() (found bool) {
	mgr.replicas.Each(func(r *replica.Ref) { found = found || r.IsStalled() })
	return found
}

// Evacuated reports whether the node was impaired and had no leader in the last balancing round.
func (mgr *Manager) Evacuated() bool { return mgr.evacuated.Load() }

func (mgr *Manager) hasLeader() (found bool) {
	mgr.replicas.Each(func(r *replica.Ref) { found = found || r.View().Leader == r.Replica })
	return found
}

// successor returns the most preferred in-sync replica on another live, eligible node, or 0 if no
// replica qualifies.
func (mgr *Manager) successor(s storage.RaftGroupID, v *replica.View) storage.ReplicaID {
	for _, m := range mgr.nodeCtx.Members(s) {
		if m.Node != mgr.nodeCtx.ID && slices.Contains(v.InSync, m.Replica) && mgr.nodeCtx.Alive(m.Node) &&
			!mgr.IsIneligible(m.Node) {
			return m.Replica
		}
	}
	return 0
}
