package membership

import (
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// While calls f if a peer is verified, and keeps it so until f returns, which must not block. Else
// it finds out whether the peer belongs to this cluster.
func (m *Membership) While(peer metadata.NodeID, f func()) {
	if !m.verified.RunIfPresent(peer, f) {
		m.verify(peer)
	}
}

// Verified reports whether a peer was seen to belong to this cluster, and else finds that out.
func (m *Membership) Verified(peer metadata.NodeID) bool {
	if m.verified.Has(peer) {
		return true
	}
	m.verify(peer)
	return false
}

// Unlinked notes that the link to a peer is gone: whoever comes over the next one has to be
// verified.
func (m *Membership) Unlinked(peer metadata.NodeID) {
	m.verified.Set(peer, false)
	m.failWaiting(peer)
}

// verify finds out whether a peer belongs to this cluster, unless that is under way already.
func (m *Membership) verify(peer metadata.NodeID) {
	if m.here.Identity().BootstrapMembers == nil || !m.proved.Load() || !m.verifying.AddIfAbsent(peer) {
		return
	}
	m.here.StartTask(func() {
		defer m.verifying.Set(peer, false)
		self := m.newHandshake()
		other, ok := m.handshakePeer(peer, self)
		if !ok || other.BootstrapMembers == nil {
			return
		}
		if m.here.Image().IsRetired(other.Node, other.Incarnation) {
			m.tellGone(peer, other.Incarnation)
			return
		}
		if err := checkCompatible(self, other); err != nil {
			m.here.Log.Error("messages of a foreign node are dropped", "peer", peer, "error", err)
			m.here.Sleep(waitLogInterval)
			return
		}
		switch back, err := m.checkRun(peer); {
		case back != "":
			m.here.FatalUnlessStopping(errors.Join(fmt.Errorf("%w: %s", errRolledBack, back), m.giveUpDisk(peer, back)))
		case err != nil:
			m.here.Log.Warn("nothing is exchanged yet with a node", "peer", peer, "error", err)
			m.here.Sleep(handshakeTimeout)
		default:
			m.verified.Set(peer, true)
			m.answerWaiting(peer)
		}
	})
}

// tellGone tells a peer that it is no member any more. It may not find out by itself: where its
// replica is still a learner it hears of a leader, whom its answers do not reach.
func (m *Membership) tellGone(peer metadata.NodeID, incarnation uint64) {
	self := m.newHandshake()
	self.RemovedIncarnation = incarnation
	m.handshakePeer(peer, self)
	m.here.Sleep(handshakeTimeout) // it sends on until it has ended
}
