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
func (mgr *Manager) RunGossip() {
	nextFull := mgr.nodeCtx.Now().Add(fullGossipInterval)
	for {
		switch mgr.nodeCtx.Wait(max(nextFull.Sub(mgr.nodeCtx.Now()), 0), mgr.cache.sendReady, mgr.nodeCtx.Stopping) {
		case 0:
			mgr.nodeCtx.Sleep(gossipBatchDelay) // batch simultaneous elections
			mgr.broadcast(mgr.cache.announcementsToSend(false))
		case 1:
			return
		default:
			mgr.cache.pruneDeleted(mgr.nodeCtx.Image())
			mgr.broadcast(mgr.cache.announcementsToSend(true))
			nextFull = mgr.nodeCtx.Now().Add(fullGossipInterval)
		}
	}
}

// broadcast sends announcements to all connected peers without waiting. A disconnected peer
// receives the full state when it reconnects.
func (mgr *Manager) broadcast(announcements []announcement) {
	if len(announcements) == 0 {
		return
	}
	for _, peer := range mgr.nodeCtx.Peers() {
		if mgr.nodeCtx.Transport.Up(peer) {
			mgr.nodeCtx.StartTask(func() { rpc.Notify(mgr.nodeCtx, peer, announceRPC, announcements) })
		}
	}
}

// SendFullState sends all local leaderships and this node's eligibility to a newly connected peer.
func (mgr *Manager) SendFullState(peer metadata.NodeID) {
	if announcements := mgr.cache.announcementsToSend(true); len(announcements) > 0 {
		rpc.Notify(mgr.nodeCtx, peer, announceRPC, announcements)
	}
	mgr.sendEligibility(peer)
}

// sendEligibility notifies a peer whether it may transfer leadership to this node.
func (mgr *Manager) sendEligibility(peer metadata.NodeID) {
	state := peerEligible
	if mgr.draining.Load() {
		state = peerStopping
	} else if mgr.isUnhealthy() {
		state = peerUnhealthy
	}
	rpc.Notify(mgr.nodeCtx, peer, stoppingRPC, state)
}

// recoveryAnnouncements is the number of rounds in which a node announces its recovery,
// because a notification can be lost. SendFullState covers peers that are disconnected for longer.
const recoveryAnnouncements = 30

// announceHealth notifies the connected peers while this node is unhealthy, and shortly afterward.
func (mgr *Manager) announceHealth() {
	switch {
	case mgr.isUnhealthy():
		mgr.announcementsLeft = recoveryAnnouncements
	case mgr.announcementsLeft == 0:
		return
	default:
		mgr.announcementsLeft--
	}
	for _, peer := range mgr.nodeCtx.Peers() {
		if mgr.nodeCtx.Transport.Up(peer) {
			mgr.nodeCtx.StartTask(func() { mgr.sendEligibility(peer) })
		}
	}
}

// announceRPC carries the sender's leadership announcements.
var announceRPC = rpc.Method[[]announcement, rpc.Empty]{
	Name:    "announce-leaders",
	Request: rpc.Codec[[]announcement]{Encode: encodeAnnouncements, Decode: decodeAnnouncements},
}

func (mgr *Manager) handleAnnounce(from metadata.NodeID, announcements []announcement) (empty rpc.Empty, err error) {
	mgr.cache.updateRemote(from, announcements)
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

func (mgr *Manager) handleStopping(from metadata.NodeID, s peerState) (empty rpc.Empty, err error) {
	mgr.stopping.Set(from, s != peerEligible)
	mgr.shuttingDown.Set(from, s == peerStopping)
	return empty, nil
}

// AnnouncedShutdown reports whether the peer's latest announcement was a graceful shutdown.
func (mgr *Manager) AnnouncedShutdown(peer metadata.NodeID) bool { return mgr.shuttingDown.Has(peer) }
