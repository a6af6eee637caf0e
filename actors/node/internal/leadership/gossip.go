package leadership

import (
	"time"

	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	fullGossipInterval = 5 * time.Second // full resend, in case an announcement was lost
	gossipBatchDelay   = 2 * time.Millisecond
)

// RunGossip announces changes of local leaderships to the peers until the node stops.
func (l *Manager) RunGossip() {
	nextFull := l.nodeCtx.Now().Add(fullGossipInterval)
	for {
		switch l.nodeCtx.Wait(max(nextFull.Sub(l.nodeCtx.Now()), 0), l.cache.sendReady, l.nodeCtx.Stopping) {
		case 0:
			l.nodeCtx.Sleep(gossipBatchDelay) // batch simultaneous elections
			l.broadcast(l.cache.announcementsToSend(false))
		case 1:
			return
		default:
			l.cache.pruneDeleted(l.nodeCtx.Image())
			l.broadcast(l.cache.announcementsToSend(true))
			nextFull = l.nodeCtx.Now().Add(fullGossipInterval)
		}
	}
}

// broadcast sends announcements to all connected peers without waiting. A disconnected peer
// receives the full state when it reconnects.
func (l *Manager) broadcast(announcements []announcement) {
	if len(announcements) == 0 {
		return
	}
	for _, peer := range l.nodeCtx.Peers() {
		if l.nodeCtx.Transport.Up(peer) {
			l.nodeCtx.StartTask(func() { rpc.Notify(l.nodeCtx, peer, announceRPC, announcements) })
		}
	}
}

// SendFullState sends all local leaderships and this node's eligibility to a newly connected peer.
func (l *Manager) SendFullState(peer metadata.NodeID) {
	if announcements := l.cache.announcementsToSend(true); len(announcements) > 0 {
		rpc.Notify(l.nodeCtx, peer, announceRPC, announcements)
	}
	l.sendEligibility(peer)
}

// sendEligibility notifies a peer whether it may transfer leadership to this node.
func (l *Manager) sendEligibility(peer metadata.NodeID) {
	state := peerEligible
	if l.draining.Load() {
		state = peerStopping
	} else if l.isUnhealthy() {
		state = peerUnhealthy
	}
	rpc.Notify(l.nodeCtx, peer, stoppingRPC, state)
}

// recoveryAnnouncements is the number of rounds in which a node announces its recovery,
// because a notification can be lost. SendFullState covers peers that are disconnected for longer.
const recoveryAnnouncements = 30

// announceHealth notifies the connected peers while this node is unhealthy, and shortly afterward.
func (l *Manager) announceHealth() {
	switch {
	case l.isUnhealthy():
		l.announcementsLeft = recoveryAnnouncements
	case l.announcementsLeft == 0:
		return
	default:
		l.announcementsLeft--
	}
	for _, peer := range l.nodeCtx.Peers() {
		if l.nodeCtx.Transport.Up(peer) {
			l.nodeCtx.StartTask(func() { l.sendEligibility(peer) })
		}
	}
}

// announceRPC carries the sender's leadership announcements.
var announceRPC = rpc.Method[[]announcement, rpc.Empty]{
	Name:    "announce-leaders",
	Request: rpc.Codec[[]announcement]{Encode: encodeAnnouncements, Decode: decodeAnnouncements},
}

func (l *Manager) handleAnnounce(from metadata.NodeID, announcements []announcement) (empty rpc.Empty, err error) {
	l.cache.updateRemote(from, announcements)
	return empty, nil
}

// peerState is the encoded body of a stoppingRPC.
type peerState string

const (
	peerEligible  peerState = "eligible"
	peerStopping  peerState = "stopping"
	peerUnhealthy peerState = "unhealthy"
)

// stoppingRPC reports whether the sender accepts leadership.
var stoppingRPC = rpc.Method[peerState, rpc.Empty]{
	Name: "stopping",
	Request: rpc.Codec[peerState]{
		Encode: func(s peerState) ([]byte, error) { return []byte(s), nil },
		Decode: func(b []byte) (peerState, error) { return peerState(b), nil },
	},
}

func (l *Manager) handleStopping(from metadata.NodeID, s peerState) (empty rpc.Empty, err error) {
	l.stopping.Set(from, s != peerEligible)
	l.shuttingDown.Set(from, s == peerStopping)
	return empty, nil
}

// AnnouncedShutdown reports whether the peer's latest announcement was a graceful shutdown.
func (l *Manager) AnnouncedShutdown(peer metadata.NodeID) bool { return l.shuttingDown.Has(peer) }
