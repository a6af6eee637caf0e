package membership

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// reached is what the reconciling goroutine knows of the links it made.
type reached map[metadata.NodeID]transport.Address

// Reach links this node with the nodes of the image. The founders' addresses of the configuration
// hold until one registers with another; a node that was removed keeps its link while it is up, to
// hear of it. One that the image does not have, but does not say is gone either, stays: the image
// may be that of a node that begins anew and knows nobody yet.
func (m *Membership) Reach(i *metadata.Image) {
	for _, id := range slices.Sorted(maps.Keys(i.Nodes)) {
		node := i.Nodes[id]
		a := transport.Address{Control: node.Control, Bulk: node.Bulk}
		before, known := m.reached[id]
		_, configured := m.here.InitialMembers[id]
		if id != m.here.ID && before != a && (known || !configured) {
			m.here.Transport.SetPeer(id, a)
		}
		m.reached[id] = a
	}
	for id, a := range m.reached {
		if i.Nodes[id] == nil && len(i.RetiredIncarnations[id]) > 0 && a != (transport.Address{}) && id != m.here.ID && !m.here.Transport.Up(id) {
			m.here.Transport.RemovePeer(id)
			m.reached[id] = transport.Address{} // it is linked anew if it comes back, a founder too
		}
	}
}

// Expelled reports whether this node, with the disk it has, is no member of the cluster any more,
// and ends it.
func (m *Membership) Expelled(i *metadata.Image) bool {
	if !i.IsRetired(m.here.ID, m.here.Identity().Incarnation) {
		return false
	}
	m.expel(i)
	return true
}

var errExpelled = errors.New("this node, with this data directory, was removed from the cluster or declared lost, and cannot come back under its old identity: " +
	"empty the data directory, then have the node join again")

// expel ends a node that is no member any more: as asked if it was drained while it ran, else over
// an error.
func (m *Membership) expel(i *metadata.Image) {
	self := i.Nodes[m.here.ID]
	if m.accompanied.Load() && (self == nil || self.State == metadata.Draining) {
		m.leave()
		return
	}
	m.here.FatalUnlessStopping(errExpelled)
}

// Left is closed when the node was removed from the cluster while it ran: it should be stopped, and
// need not be started again.
func (m *Membership) Left() <-chan struct{} { return m.left }

// NoticeRemoval finds out whether the cluster has gone on without this node: one that was removed
// may not have received the word of it, and one that was away may not know who leads by now, nor
// where the others are. Until the node stops.
func (m *Membership) NoticeRemoval() {
	alone, away := 0, make(absent)
	m.here.Every(removalEvery, func(time.Time) {
		m.seek(away)
		if alone++; m.here.MetaLeader() >= 0 {
			alone = 0
			m.accompanied.Store(true)
		}
		if alone < 2 {
			return
		}
		for _, other := range m.handshakeAll(m.here.Peers()) {
			if other.Removed {
				m.expel(m.here.Image())
				return
			}
		}
		m.discoverPeers()
	})
}

const removalEvery = 2 * time.Second

// greeted answers a hello.
func (m *Membership) greeted(_ metadata.NodeID, other handshake) (handshake, error) {
	self := m.newHandshake()
	if self.BootstrapMembers == nil && self.Peers != other.Peers {
		m.here.Log.Error("a node with another peer list was refused", "error", errPeerListMismatch(self, other))
	}
	if other.RemovedIncarnation != 0 && other.RemovedIncarnation == self.Incarnation && maps.Equal(other.BootstrapMembers, self.BootstrapMembers) {
		m.expel(m.here.Image())
	}
	self.Removed = m.here.Image().IsRetired(other.Node, other.Incarnation)
	return self, nil
}
