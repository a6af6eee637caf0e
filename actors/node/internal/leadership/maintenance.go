package leadership

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// IsIneligible reports whether a node must not hold leaderships because it is stopping, fenced, in
// maintenance or low on disk space.
func (l *Manager) IsIneligible(id metadata.NodeID) bool {
	return l.isStoppingOrInactive(id) || l.space.IsLow(id) || id == l.nodeCtx.ID && l.nodeCtx.Fenced()
}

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
	return true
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
