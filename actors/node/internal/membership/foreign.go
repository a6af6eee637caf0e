package membership

import (
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// A node that starts once without peers, or with the volume of a one-node cluster, has a quorum by
// itself and would serve clients next to the cluster that it is configured for. A mismatch does not
// show which side is wrong, so a node exits only if its cluster never had another member and its
// own configuration names a different cluster. In all other cases, it reports the peer.

// ForeignPeers returns the connected peers that belong to another cluster.
func (m *Manager) ForeignPeers() []metadata.NodeID {
	return slices.DeleteFunc(m.nodeCtx.Peers(), func(id metadata.NodeID) bool {
		return !m.foreign.Has(id) || !m.nodeCtx.Transport.Up(id)
	})
}

// FailIfStandalone fails the node if it runs a one-node cluster although it is configured as a
// member of another cluster. The image must be current.
func (m *Manager) FailIfStandalone() {
	i := m.nodeCtx.Image()
	wasAlwaysAlone := len(i.Nodes) == 1 && len(i.RetiredIncarnations) == 0 &&
		len(m.nodeCtx.Identity().BootstrapMembers) == 1
	if !wasAlwaysAlone {
		return
	}

	if others := m.membersOfConfiguredCluster(); others != nil {
		m.nodeCtx.FatalUnlessStopping(fmt.Errorf("the data directory %s belongs to another cluster than nodes %v: "+
			"it holds the one-node cluster %s; check data.dir, peers and join, or move the directory aside to "+
			"join with an empty one", m.Dir, others, i.ClusterID))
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
		if other == nil || other.BootstrapMembers == nil || maps.Equal(other.BootstrapMembers, own) {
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
