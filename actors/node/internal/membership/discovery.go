package membership

import (
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// All peers that a member knows can be replaced while it is down. Their successors connect to its
// registered address, and it learns their addresses from their handshakes.

const maxUnknownPeers = 256

// unknownPeer is a node of this cluster that sent a handshake, but is missing from the local image.
type unknownPeer struct {
	id          metadata.NodeID
	incarnation uint64
	address     transport.Address
}

func (p unknownPeer) isKnownTo(i *metadata.Image) bool {
	n := i.Nodes[p.id]
	return n != nil && n.Incarnation == p.incarnation || i.IsRetired(p.id, p.incarnation)
}

// unknownPeers holds the latest maxUnknownPeers unknown peers. It is safe for concurrent use.
type unknownPeers struct {
	mu    sync.Mutex
	peers []unknownPeer
}

// add records the sender of a handshake, unless the image contains it.
func (u *unknownPeers) add(i *metadata.Image, h handshake) {
	const maxAddressBytes = 512
	p := unknownPeer{h.Node, h.Incarnation, transport.Address{Control: h.Control, Bulk: h.Bulk}}
	if h.Control == "" || max(len(h.Control), len(h.Bulk)) > maxAddressBytes || p.isKnownTo(i) {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.peers = append(slices.DeleteFunc(u.peers, func(old unknownPeer) bool { return old.id == p.id }), p)
	u.peers = u.peers[max(len(u.peers)-maxUnknownPeers, 0):]
}

// take removes all peers, and returns those that the image still lacks.
func (u *unknownPeers) take(i *metadata.Image) []unknownPeer {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := u.peers
	u.peers = nil
	return slices.DeleteFunc(all, func(p unknownPeer) bool { return p.isKnownTo(i) })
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

// connectToUnknownPeers connects to the recorded peers, one of which may be the metadata leader.
// It never replaces a working connection.
func (m *Manager) connectToUnknownPeers(unreachable unreachableCounts) {
	for _, p := range m.unknownPeers.take(m.nodeCtx.Image()) {
		if p.id != m.nodeCtx.ID && !m.nodeCtx.Transport.Up(p.id) {
			m.nodeCtx.Transport.SetPeer(p.id, p.address)
			delete(unreachable, p.id) // postpones the switch to its former addresses
		}
	}
}
