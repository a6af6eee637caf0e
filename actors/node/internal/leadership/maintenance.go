package leadership

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// IsIneligible reports whether a node must not hold leaderships because it is stopping, fenced,
// impaired, in maintenance or low on disk space.
func (l *Manager) IsIneligible(id metadata.NodeID) bool {
	return l.isStoppingOrInactive(id) || l.space.IsLow(id) || id == l.nodeCtx.ID && l.isUnhealthy()
}

// isUnhealthy reports whether this node is fenced or impaired.
func (l *Manager) isUnhealthy() bool { return l.nodeCtx.Fenced() || l.nodeCtx.Impairment() != "" }

// isStoppingOrInactive reports whether a node is stopping or its administrative state is not
// active.
func (l *Manager) isStoppingOrInactive(id metadata.NodeID) bool {
	node := l.nodeCtx.Image().Nodes[id]
	return l.stopping.Has(id) || node != nil && node.State != metadata.Active
}

// transferIfIneligible transfers all leaderships away if this node is ineligible, and notifies the
// local replicas whether they should campaign.
func (l *Manager) transferIfIneligible(wasIneligible bool) (ineligible bool) {
	ineligible = l.IsIneligible(l.nodeCtx.ID)
	if ineligible || wasIneligible {
		rest := &replica.SetDraining{On: ineligible}
		l.replicas.Each(func(r *replica.Ref) { r.Send(rest) })
	}
	if !ineligible {
		return false
	}
	for _, r := range l.transferableLeaders() {
		if to := l.successor(r.RaftGroup, r.View()); to != 0 {
			r.Send(&replica.TransferLeadership{To: to})
		}
	}
	if wasIneligible && l.nodeCtx.Impairment() != "" { // transfers are faster, so they get one round first
		l.resignStalledLeaders()
	}
	return true
}

// resignStalledLeaders ends the stalled leaderships that other nodes can take over. A transfer is
// impossible if the leader cannot apply its first entry or deliver its log to a follower.
func (l *Manager) resignStalledLeaders() {
	l.replicas.Each(func(r *replica.Ref) {
		if r.IsStalled() && l.hasHealthyRemoteQuorum(r) {
			r.Send(&replica.Resign{})
		}
	})
}

// hasHealthyRemoteQuorum reports whether a majority of the voters is on connected peers that are not
// stopping, fenced or impaired.
func (l *Manager) hasHealthyRemoteQuorum(r *replica.Ref) bool {
	voters, healthy := r.View().Conf.GetVoters(), 0
	for _, m := range r.Members() {
		if slices.Contains(voters, uint64(m.Replica)) && m.Node != l.nodeCtx.ID && l.nodeCtx.Alive(m.Node) &&
			!l.stopping.Has(m.Node) {
			healthy++
		}
	}
	return 2*healthy > len(voters)
}

// HasStalledLeader reports whether any local leader has stopped applying its entries.
func (l *Manager) HasStalledLeader() (found bool) {
	l.replicas.Each(func(r *replica.Ref) { found = found || r.IsStalled() })
	return found
}

// Evacuated reports whether the node was impaired and had no leader in the last balancing round.
func (l *Manager) Evacuated() bool { return l.evacuated.Load() }

func (l *Manager) hasLeader() (found bool) {
	l.replicas.Each(func(r *replica.Ref) { found = found || r.View().Leader == r.Replica })
	return found
}

// successor returns the most preferred in-sync replica on another live, eligible node, or 0 if no
// replica qualifies.
func (l *Manager) successor(s storage.RaftGroupID, v *replica.View) storage.ReplicaID {
	for _, m := range l.nodeCtx.Members(s) {
		if m.Node != l.nodeCtx.ID && slices.Contains(v.InSync, m.Replica) && l.nodeCtx.Alive(m.Node) &&
			!l.IsIneligible(m.Node) {
			return m.Replica
		}
	}
	return 0
}
