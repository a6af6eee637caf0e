package membership

import (
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// A node that starts once without peers, without its volume, or with the volume of a one-node
// cluster has a quorum by itself, and would serve clients next to the cluster that it belongs to. A
// mismatch does not show which side is wrong, so a node exits only if its cluster never had another
// member, and either its own configuration names a different cluster or such a cluster has a quorum
// and calls it as a member. In all other cases, it reports the peer.

// SecondClusterError is the fatal error of a one-node cluster whose node is a member of another
// cluster.
type SecondClusterError struct {
	dir, clusterID string
	self           metadata.NodeID
	caller         *handshake
}

func (e SecondClusterError) Error() string {
	return fmt.Sprintf("the data directory %s belongs to another cluster than node %d at %q, which has this node "+
		"as its member %d: the directory holds the one-node cluster %s, and retains its records; check data.dir and "+
		"its mount; if the member's data is lost, move the directory aside, run troupe cluster replace %[4]d on the "+
		"other cluster, then start this node with %[3]q in join; if the other cluster is obsolete, stop node %[2]d "+
		"and its peers instead, and delete the file SECOND-CLUSTER in the directory",
		e.dir, e.caller.Node, e.caller.Control, e.self, e.clusterID)
}

// ForeignPeers returns the connected peers that belong to another cluster.
func (m *Manager) ForeignPeers() []metadata.NodeID {
	return slices.DeleteFunc(m.nodeCtx.Peers(), func(id metadata.NodeID) bool {
		return !m.foreign.Has(id) || !m.nodeCtx.Transport.Up(id)
	})
}

// recordForeignCaller records the sender of a handshake if it belongs to another cluster that has a
// quorum, and this node as a member.
func (m *Manager) recordForeignCaller(other handshake) {
	if !m.HasFixedPort || !other.isForeignTo(m.nodeCtx.Identity().BootstrapMembers) {
		return
	}

	if !other.ReceiverIsMember || !other.HasQuorum {
		if m.waitLog.Allow(m.nodeCtx.Now(), "foreign caller", copyLogInterval) {
			m.nodeCtx.Log.Warn("ignoring a call from a node of another cluster; stop it if its cluster is obsolete, "+
				"or else check data.dir, peers and join of both nodes", "peer", other.Node, "address", other.Control)
		}
		return
	}

	m.foreignCaller.Store(&other)
	if m.nodeCtx.IsMetaLeader() { // Otherwise, FailIfStandalone checks once the image is current.
		m.failIfCalledAsMember()
	}
}

// wasAlwaysAlone reports whether the cluster never had another member. The image must be current.
func (m *Manager) wasAlwaysAlone() bool {
	i := m.nodeCtx.Image()
	return len(i.Nodes) == 1 && len(i.RetiredIncarnations) == 0 && len(m.nodeCtx.Identity().BootstrapMembers) == 1
}

// failIfCalledAsMember fails a node that was always alone if another cluster has called it as a
// member. The image must be current.
func (m *Manager) failIfCalledAsMember() {
	if caller := m.foreignCaller.Load(); caller != nil && m.wasAlwaysAlone() {
		m.nodeCtx.FatalUnlessStopping(SecondClusterError{
			dir: m.Dir, clusterID: m.nodeCtx.Image().ClusterID, self: m.nodeCtx.ID, caller: caller,
		})
	}
}

// FailIfStandalone fails the node if it runs a one-node cluster although it is configured or called
// as a member of another cluster. The image must be current.
func (m *Manager) FailIfStandalone() {
	m.failIfCalledAsMember()
	if m.nodeCtx.Stopped() || !m.wasAlwaysAlone() {
		return
	}

	if others := m.membersOfConfiguredCluster(); others != nil {
		m.nodeCtx.FatalUnlessStopping(fmt.Errorf("the data directory %s belongs to another cluster than nodes %v: "+
			"it holds the one-node cluster %s; check data.dir, peers and join, or move the directory aside to "+
			"join with an empty one", m.Dir, others, m.nodeCtx.Image().ClusterID))
	}
}

// membersOfConfiguredCluster returns the nodes that show that the configuration refers to a cluster
// other than this node's, or nil. That requires a majority of peers, or one seed if the node has
// only join.
func (m *Manager) membersOfConfiguredCluster() []metadata.NodeID {
	var addresses []string
	for _, id := range m.nodeCtx.ConfiguredPeers() {
		addresses = append(addresses, m.nodeCtx.InitialMembers[id].Control)
	}
	required := len(m.nodeCtx.InitialMembers)/2 + 1
	if m.isJoinOnly() {
		addresses = m.Join
		required = 1
	}

	own := m.nodeCtx.Identity().BootstrapMembers
	responses := m.handshakeAddresses(addresses)
	byCluster := make(map[string][]metadata.NodeID)
	for _, address := range addresses {
		other := responses[address]
		if other == nil || !other.isForeignTo(own) {
			continue
		}

		cluster := formatDisks(other.BootstrapMembers)
		byCluster[cluster] = append(byCluster[cluster], other.Node)
		if len(byCluster[cluster]) >= required {
			return byCluster[cluster]
		}
	}
	return nil
}
