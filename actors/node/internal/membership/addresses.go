package membership

import (
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// unreachableCounts counts the consecutive checks in which each initial member was unreachable.
type unreachableCounts map[metadata.NodeID]int

// checksPerAddress is the number of checks before switching to the other address.
const checksPerAddress = 2

// alternatePeerAddresses alternates between the configured and the registered address of each
// unreachable initial member, because either may be stale. The configured address is stale if the
// member was replaced elsewhere. The registered address is stale if the members have moved, since
// the metadata cannot be updated until they connect.
func (m *Manager) alternatePeerAddresses(unreachable unreachableCounts) {
	image := m.nodeCtx.Image()
	for _, id := range m.nodeCtx.ConfiguredPeers() {
		node := image.Nodes[id]
		if node == nil || m.nodeCtx.Transport.Up(id) {
			delete(unreachable, id)
			continue
		}

		unreachable[id]++
		switch unreachable[id] % (2 * checksPerAddress) {
		case checksPerAddress:
			m.nodeCtx.Transport.SetPeer(id, transport.Address{Control: node.Control, Bulk: node.Bulk})
		case 0:
			if a := m.nodeCtx.InitialMembers[id]; !m.isAddressReused(image, a) {
				m.nodeCtx.Transport.SetPeer(id, a)
			}
		}
	}
}

// isAddressReused reports whether a connected node that is not an initial member has registered the
// address. Registrations of initial members and disconnected nodes may be stale, so they are
// ignored.
func (m *Manager) isAddressReused(i *metadata.Image, a transport.Address) bool {
	for id, node := range i.Nodes {
		_, isInitial := m.nodeCtx.InitialMembers[id]
		if !isInitial && node.Control == a.Control && m.nodeCtx.Transport.Up(id) {
			return true
		}
	}
	return false
}

// restoreRegisteredAddresses returns to the registered address of each unreachable added node. An
// address from a handshake is only a hint for the time without a metadata leader.
func (m *Manager) restoreRegisteredAddresses() {
	nodes := m.nodeCtx.Image().Nodes
	var registered []*metadata.Node
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		registered = append(registered, nodes[id])
	}
	m.connectToListedPeers(registered)
}
