package membership

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// diskQuery identifies a node's data directory.
type diskQuery struct {
	Node        metadata.NodeID `json:"Node"`
	Incarnation uint64          `json:"Incarnation"`
}

// diskInUseRPC reports whether the receiver is connected to a process that uses the disk.
var diskInUseRPC = rpc.Method[diskQuery, bool]{Name: "disk-in-use"}

// diskProbeTimeout limits the handshake that identifies the disk of a running node.
const diskProbeTimeout = time.Second

// IsDiskInUse reports whether a node is running with the data directory that it registered. That
// excludes a node that runs with an empty or quarantined store, which has a new incarnation.
//
// All live peers are queried, because only the link between the two nodes may have failed.
func (m *Manager) IsDiskInUse(ctx context.Context, n *metadata.Node) bool {
	query := diskQuery{Node: n.ID, Incarnation: n.Incarnation}
	if m.probeDisk(ctx, query) {
		return true
	}

	ctx, cancel := m.nodeCtx.Timeout(ctx, 2*diskProbeTimeout)
	defer cancel()

	reports := nodectx.QueryPeers(m.nodeCtx, n.ID, func(peer metadata.NodeID) bool {
		inUse, err := diskInUseRPC.Call(ctx, m.nodeCtx.Transport, peer, query)
		return err == nil && inUse
	})
	return slices.Contains(reports, true)
}

func (m *Manager) handleDiskInUse(_ metadata.NodeID, q diskQuery) (bool, error) {
	return m.probeDisk(m.nodeCtx.Context, q), nil
}

// probeDisk reports whether this node, or a peer that it is connected to, uses the disk.
func (m *Manager) probeDisk(ctx context.Context, q diskQuery) bool {
	if q.Node == m.nodeCtx.ID {
		return m.nodeCtx.Identity().Incarnation == q.Incarnation
	}
	if !m.nodeCtx.Transport.Up(q.Node) {
		return false
	}

	ctx, cancel := m.nodeCtx.Timeout(ctx, diskProbeTimeout)
	defer cancel()

	other, err := handshakeRPC.Call(ctx, m.nodeCtx.Transport, q.Node, m.newHandshake())
	if err != nil {
		return m.IsLiveMember(q.Node) // An overloaded member can miss the deadline.
	}
	return other.Incarnation == q.Incarnation
}

// reachesMetaQuorum reports whether a majority of the metadata voters are live members. Unlike the
// presence of a leader, this does not change during an election.
func (m *Manager) reachesMetaQuorum() bool {
	meta := m.nodeCtx.Image().Meta
	if meta == nil {
		return false
	}

	voters := meta.CurrentVoters()
	isDown := func(r metadata.Replica) bool { return !m.IsLiveMember(r.Node) }
	return len(slices.DeleteFunc(slices.Clone(voters), isDown)) > len(voters)/2
}

// IsLiveMember reports whether a node is the local node, or a responsive peer with a verified disk.
func (m *Manager) IsLiveMember(id metadata.NodeID) bool {
	return id == m.nodeCtx.ID || (m.nodeCtx.Alive(id) && m.verified.Has(id))
}
