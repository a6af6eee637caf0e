package membership

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// peerAddresses holds the last address that the reconciliation goroutine saw for each node.
type peerAddresses map[metadata.NodeID]transport.Address

// UpdatePeers synchronizes the peer connections with the image. An initial member's configured
// address is used until it registers a different one. A removed node stays connected while it is
// up, so that it learns of its removal. A node that is absent but not marked as removed is
// retained, because the image may still be empty. Only the reconciliation goroutine may call it.
func (m *Manager) UpdatePeers(i *metadata.Image) {
	m.learnRegistrations(i)

	for _, id := range slices.Sorted(maps.Keys(i.Nodes)) {
		node := i.Nodes[id]
		a := transport.Address{Control: node.Control, Bulk: node.Bulk}
		before, known := m.peerAddrs[id]
		_, configured := m.nodeCtx.InitialMembers[id]
		isConfiguredAddressInUse := configured && !known
		if id != m.nodeCtx.ID && before != a && !isConfiguredAddressInUse {
			m.connectToRegistered(node)
		}
		m.peerAddrs[id] = a
	}

	for id, a := range m.peerAddrs {
		isRemoved := i.Nodes[id] == nil && len(i.RetiredIncarnations[id]) > 0
		hasAddress := a != (transport.Address{})
		if isRemoved && hasAddress && id != m.nodeCtx.ID && !m.nodeCtx.Transport.Up(id) {
			m.nodeCtx.Transport.RemovePeer(id)
			// forces a reconnect if the node returns, even for an initial member
			m.peerAddrs[id] = transport.Address{}
		}
	}
}

// CheckRemoved reports whether the image has removed this node's incarnation, and initiates
// shutdown if so.
func (m *Manager) CheckRemoved(i *metadata.Image) bool {
	if !i.IsRetired(m.nodeCtx.ID, m.nodeCtx.Identity().Incarnation) {
		return false
	}
	m.handleRemoval(i)
	return true
}

var errRemoved = errors.New("this node's data directory was removed from the cluster or declared lost, and cannot " +
	"rejoin under its old identity: " + metadata.RetiredDirectoryRemedy)

// handleRemoval closes Removed if the node was decommissioned while running, and fails the node
// otherwise.
func (m *Manager) handleRemoval(i *metadata.Image) {
	self := i.Nodes[m.nodeCtx.ID]
	isDecommissioned := self == nil || self.State == metadata.Draining
	if m.sawMetaLeader.Load() && isDecommissioned {
		m.markRemoved()
		return
	}
	m.nodeCtx.FatalUnlessStopping(errRemoved)
}

// Removed is closed when the running node is removed from the cluster. The caller should stop the
// node and need not restart it.
func (m *Manager) Removed() <-chan struct{} { return m.removed }

// WatchForRemoval polls the peers while no metadata leader is known, until the node stops. The node
// may have missed its own removal, or the addresses of new nodes, one of which may be the leader.
func (m *Manager) WatchForRemoval() {
	leaderlessChecks := 0
	unreachable := make(unreachableCounts)
	m.nodeCtx.Every(removalCheckInterval, func(time.Time) {
		m.alternatePeerAddresses(unreachable)

		leaderlessChecks++
		if m.nodeCtx.MetaLeader() >= 0 {
			leaderlessChecks = 0
			m.sawMetaLeader.Store(true)
			m.restoreRegisteredAddresses()
		}

		if m.nodeCtx.IsMetaLeader() { // Only a leader's image is known to be current.
			m.FailIfStandalone()
		}

		m.verifyConnectedPeers()
		if leaderlessChecks < 2 {
			return
		}

		m.exchangeAddressesWithSeeds()
		m.connectToAnnouncedPeers(unreachable)
		for _, other := range m.handshakeAll(m.nodeCtx.Peers()) {
			if other.Removed {
				m.handleRemoval(m.nodeCtx.Image())
				return
			}
		}
		m.discoverPeers()
	})
}

const removalCheckInterval = 2 * time.Second

// handleHandshake serves handshakeRPC.
func (m *Manager) handleHandshake(from metadata.NodeID, other handshake) (handshake, error) {
	self := m.newHandshake()
	if isOtherCopy := m.checkSenderIsSameCopy(other) != nil; isOtherCopy {
		return self, nil // The sender finds the difference in the response.
	}

	if self.BootstrapMembers == nil && !m.isJoinOnly() && checkCompatible(self, other) != nil {
		m.nodeCtx.Log.Error("rejected node with a different peer list", "error", errPeerListMismatch(self, other))
	}

	namesThisDisk := other.RemovedIncarnation != 0 && other.RemovedIncarnation == self.Incarnation
	if namesThisDisk && maps.Equal(other.BootstrapMembers, self.BootstrapMembers) {
		m.handleRemoval(m.nodeCtx.Image())
	}

	if from == other.Node {
		m.recordAddress(other)
		m.recordForeignCaller(other)
	}
	self.Removed = m.nodeCtx.Image().IsRetired(other.Node, other.Incarnation)
	return self, nil
}
