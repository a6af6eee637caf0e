package replica

import (
	"time"

	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// HealthSource returns the current health of all nodes. It must be safe for concurrent use.
type HealthSource func() *nodehealth.View

// of classifies a node for Raft. Without a source, all nodes are suspect.
func (h HealthSource) of(node metadata.NodeID) raft.PeerHealth {
	if h == nil {
		return raft.PeerSuspect
	}

	switch status, known := h().Nodes[node]; {
	case status.State == nodehealth.Healthy:
		return raft.PeerHealthy
	case known && !status.Alive():
		return raft.PeerDown
	}
	return raft.PeerSuspect
}

// hasJustReturned reports whether a node may have restarted since an idle leader's last heartbeat. Its
// health then does not imply that it still has its replicas.
func (h HealthSource) hasJustReturned(node metadata.NodeID) bool {
	status := h().Of(node)
	return status.HoldDown > 0 && status.UpFor < 2*time.Second
}

func (a *Actor) peerHealth(id storage.ReplicaID) raft.PeerHealth {
	return a.ref.health.of(a.nodeOf(id))
}

// canCatchUp reports whether a lagging member is merely busy. A node with a hung or full disk still
// responds to heartbeats, but writes with acks=all should not wait for it.
func (a *Actor) canCatchUp(id storage.ReplicaID) bool {
	diskFull := a.isDiskFull != nil && a.isDiskFull(a.nodeOf(id))
	return !diskFull && a.peerHealth(id) == raft.PeerHealthy
}

// isQuorumReachable reports whether a majority of the voters is on nodes that are not down.
func (a *Actor) isQuorumReachable() bool {
	voters := a.replica.Members().GetVoters()
	reachable := 0
	for _, id := range voters {
		if a.peerHealth(storage.ReplicaID(id)) != raft.PeerDown {
			reachable++
		}
	}
	return 2*reachable > len(voters)
}

// announceStepDown notifies a leader's followers that its heartbeats will stop, although its node may
// remain healthy.
func (a *Actor) announceStepDown() {
	if a.status.Role != raft.Leader {
		return
	}

	for _, m := range a.members {
		if m.Replica != a.ref.Replica {
			notice := raft.StepDownNotice(a.ref.Replica, m.Replica, a.status.Term)
			a.node.Send(m.Node, transport.RaftMessage{RaftGroup: a.ref.RaftGroup, Message: notice})
		}
	}
	a.node.Flush()
}

// MayFollow reports whether the replica's leader is on the given node or on an unknown node.
func (r *Ref) MayFollow(node metadata.NodeID) bool {
	leader := r.Members().NodeOf(r.View().Leader)
	return leader == node || leader == noNode
}
