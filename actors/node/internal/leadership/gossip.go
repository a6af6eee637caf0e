package leadership

import (
	"time"

	"github.com/troupe-mq/troupe/actors/component/rpc"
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
		untilFull := max(nextFull.Sub(mgr.nodeCtx.Now()), 0)
		switch mgr.nodeCtx.Wait(untilFull, mgr.cache.sendReady, mgr.nodeCtx.Stopping) {
		case 0:
			mgr.nodeCtx.Sleep(gossipBatchDelay) // batch simultaneous elections
			mgr.broadcast(mgr.cache.announcementsToSend(false))
		case 1:
			return
		default:
			mgr.cache.pruneDeleted(mgr.nodeCtx.Image())
			mgr.pruneElections()
			mgr.broadcast(mgr.cache.announcementsToSend(true))
			nextFull = mgr.nodeCtx.Now().Add(fullGossipInterval)
		}
	}
}

// broadcast sends announcements to all live peers without waiting. Any other peer
// receives the full state when it comes up.
func (mgr *Manager) broadcast(announcements []announcement) {
	if len(announcements) == 0 {
		return
	}
	for _, peer := range mgr.nodeCtx.Peers() {
		if mgr.nodeCtx.Alive(peer) {
			mgr.nodeCtx.StartTask(func() { rpc.Notify(mgr.nodeCtx, peer, announceRPC, announcements) })
		}
	}
}

// SendFullState sends all local leaderships to a peer that has come up.
func (mgr *Manager) SendFullState(peer metadata.NodeID) {
	if announcements := mgr.cache.announcementsToSend(true); len(announcements) > 0 {
		rpc.Notify(mgr.nodeCtx, peer, announceRPC, announcements)
	}
}

// announceRPC carries the sender's leadership announcements.
var announceRPC = rpc.Method[[]announcement, rpc.Empty]{
	Name:    "announce-leaders",
	Request: rpc.Codec[[]announcement]{Encode: encodeAnnouncements, Decode: decodeAnnouncements},
}

func (mgr *Manager) handleAnnounce(from metadata.NodeID, announcements []announcement) (rpc.Empty, error) {
	mgr.cache.updateRemote(from, announcements)
	return rpc.Empty{}, nil
}
