package leadership

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// IsIneligible reports whether a node must not hold leaderships because of its health, its
// administrative state or its disk space.
func (mgr *Manager) IsIneligible(id metadata.NodeID) bool {
	node := mgr.nodeCtx.Image().Nodes[id]
	isInactive := node != nil && node.State != metadata.Active
	return mgr.cannotLead(id) || isInactive || mgr.space.IsLow(id)
}

func (mgr *Manager) cannotLead(id metadata.NodeID) bool {
	return !mgr.nodeCtx.Health().Of(id).CanLead()
}

// isStable reports whether a node may receive leaderships that another node could hold.
func (mgr *Manager) isStable(id metadata.NodeID) bool {
	return mgr.nodeCtx.Health().Of(id).Stable() && !mgr.IsIneligible(id)
}

// isFaulty reports whether this node is impaired or stale.
func (mgr *Manager) isFaulty() bool {
	state := mgr.nodeCtx.Health().Local().State
	return state == nodehealth.Impaired || state == nodehealth.Stale
}

// transferIfIneligible transfers all leaderships away if this node is ineligible, and notifies the
// local replicas whether they should campaign.
func (mgr *Manager) transferIfIneligible(wasIneligible bool) (ineligible bool) {
	ineligible = mgr.IsIneligible(mgr.nodeCtx.ID)
	if ineligible || wasIneligible {
		setDraining := &replica.SetDraining{On: ineligible}
		mgr.replicas.Each(func(r *replica.Ref) { r.Send(setDraining) })
	}
	if !ineligible {
		return false
	}

	for _, r := range mgr.transferableLeaders() {
		if to := mgr.successor(r.RaftGroup, r.View()); to != 0 {
			r.Send(&replica.TransferLeadership{To: to})
		}
	}
	if wasIneligible && mgr.isFaulty() { // transfers are faster, so they get one round first
		mgr.resignStalledLeaders()
	}
	return true
}

// resignStalledLeaders ends the stalled leaderships that other nodes can take over. A transfer is
// impossible if the leader cannot apply its first entry or deliver its log to a follower.
//
// A replica resigns by withholding its heartbeats and appends. For Raft, that is message loss, so
// it needs no write to a disk that may be hung, and cannot affect safety (ADR 6).
func (mgr *Manager) resignStalledLeaders() {
	mgr.replicas.Each(func(r *replica.Ref) {
		if r.IsStalled() && mgr.hasHealthyRemoteQuorum(r) {
			r.Send(&replica.Resign{})
		}
	})
}

// hasHealthyRemoteQuorum reports whether a majority of the voters is on peers that can lead.
func (mgr *Manager) hasHealthyRemoteQuorum(r *replica.Ref) bool {
	voters := r.View().Conf.GetVoters()
	healthy := 0
	for _, m := range r.Members() {
		isRemoteVoter := slices.Contains(voters, uint64(m.Replica)) && m.Node != mgr.nodeCtx.ID
		if isRemoteVoter && !mgr.cannotLead(m.Node) {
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

// Evacuated reports whether the node was faulty and had no leader in the last balancing round.
func (mgr *Manager) Evacuated() bool { return mgr.evacuated.Load() }

func (mgr *Manager) hasLeader() (found bool) {
	mgr.replicas.Each(func(r *replica.Ref) { found = found || r.View().Leader == r.Replica })
	return found
}

// successor returns the most preferred caught-up replica on another eligible node, or 0 if no replica
// qualifies. Stable nodes take precedence.
func (mgr *Manager) successor(s storage.RaftGroupID, v *replica.View) (fallback storage.ReplicaID) {
	for _, m := range mgr.nodeCtx.Members(s) {
		isCaughtUpPeer := m.Node != mgr.nodeCtx.ID && slices.Contains(v.CaughtUp, m.Replica)
		if !isCaughtUpPeer || mgr.IsIneligible(m.Node) {
			continue
		}

		if mgr.isStable(m.Node) {
			return m.Replica
		}
		if fallback == 0 {
			fallback = m.Replica
		}
	}
	return fallback
}
