package membership

import (
	"maps"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// All peers that a member knows can be replaced or move to new addresses while it is down. The
// metadata cannot supply their addresses without a leader, so the member learns them from
// handshakes.

// maxAnnouncedPeers bounds the memory for addresses, because handshakes are accepted from
// unverified nodes.
const maxAnnouncedPeers = 256

// announcedPeer is a node of this cluster, with the address in its last handshake.
type announcedPeer struct {
	id          metadata.NodeID
	incarnation uint64
	address     transport.Address
}

// announcedPeers holds the latest maxAnnouncedPeers announced peers. It is safe for concurrent use.
type announcedPeers struct {
	mu    sync.Mutex
	peers []announcedPeer
}

// add records the sender of a handshake, unless the image has removed it.
func (a *announcedPeers) add(i *metadata.Image, h handshake) {
	const maxAddressBytes = 512
	hasValidAddress := h.Control != "" && max(len(h.Control), len(h.Bulk)) <= maxAddressBytes
	if !hasValidAddress || i.IsRetired(h.Node, h.Incarnation) {
		return
	}
	p := announcedPeer{
		id: h.Node, incarnation: h.Incarnation, address: transport.Address{Control: h.Control, Bulk: h.Bulk},
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.peers = slices.DeleteFunc(a.peers, func(old announcedPeer) bool { return old.id == p.id })
	a.peers = append(a.peers, p)
	excess := max(len(a.peers)-maxAnnouncedPeers, 0)
	a.peers = a.peers[excess:]
}

// take removes all peers, and returns those that the image has not removed since.
func (a *announcedPeers) take(i *metadata.Image) []announcedPeer {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := a.peers
	a.peers = nil
	return slices.DeleteFunc(all, func(p announcedPeer) bool { return i.IsRetired(p.id, p.incarnation) })
}

// recordAddress records the address in a handshake if its sender belongs to this cluster.
func (m *Manager) recordAddress(other handshake) {
	members := m.nodeCtx.Identity().BootstrapMembers
	if members != nil && maps.Equal(other.BootstrapMembers, members) {
		m.announcedPeers.add(m.nodeCtx.Image(), other)
	}
}

// exchangeAddressesWithSeeds sends this node's address to the join addresses, and records theirs.
// Unlike a join request, this needs no metadata quorum, which may depend on this node.
func (m *Manager) exchangeAddressesWithSeeds() {
	responses := m.handshakeAddresses(m.Join)
	for _, address := range m.Join {
		if seed := responses[address]; seed != nil {
			m.recordAddress(*seed)
		}
	}
}

// verifyConnectedPeers sends a handshake to each connected peer that is not verified. A peer that
// does not know this node sends no message that would start the verification.
func (m *Manager) verifyConnectedPeers() {
	for _, peer := range m.nodeCtx.Peers() {
		if m.nodeCtx.Transport.Up(peer) {
			m.CheckVerified(peer)
		}
	}
}

// connectToAnnouncedPeers connects to the recorded peers, one of which may be the metadata leader.
// It never replaces a working connection.
func (m *Manager) connectToAnnouncedPeers(unreachable unreachableCounts) {
	for _, p := range m.announcedPeers.take(m.nodeCtx.Image()) {
		if p.id != m.nodeCtx.ID && !m.nodeCtx.Transport.Up(p.id) {
			m.nodeCtx.Transport.SetPeer(p.id, p.address)
			delete(unreachable, p.id) // postpones the switch to its former addresses
		}
	}
}
