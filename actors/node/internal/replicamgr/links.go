package replicamgr

import (
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// links implements replica.Links.
type links struct{ mgr *Manager }

// Window implements replica.Links.
func (l links) Window(to metadata.NodeID) *transport.Window {
	return l.mgr.nodeCtx.Transport.Window(to)
}

// IsUrgent implements replica.Links. The metadata is always urgent, because a node that lacks it
// cannot serve any client.
func (l links) IsUrgent(group storage.RaftGroupID) bool {
	if group == metadata.MetaRaftGroup {
		return true
	}

	image := l.mgr.nodeCtx.Image()
	p := image.RaftGroup(group)
	ref := l.mgr.replicas.Get(group)
	if p == nil || ref == nil {
		return false
	}
	return lacksCopies(ref.View(), image.Topics[p.Topic].MinISR(p))
}

// lacksCopies reports whether a partition has too few caught-up voters to acknowledge a write with
// acks=all, according to the view of its leader.
func lacksCopies(v *replica.View, minISR int) bool {
	// A new leader appears as a candidate until a majority has its whole log.
	if v.Role != replica.Leader {
		return v.Role == replica.Candidate
	}

	quorum := len(v.Conf.GetVoters())/2 + 1
	return len(v.CaughtUp) < max(quorum, minISR)
}
