package replicamgr

import (
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// shouldDropAppends reports whether the disk is full or the write backlog is overrun. Entries and
// snapshots from peers are then dropped. Their senders pause earlier, so this is the last resort.
func (mgr *Manager) shouldDropAppends() bool {
	return mgr.Space.LocalLevel() == diskspace.Full || mgr.Memory.IsWriteBacklogOverrun()
}

// DispatchRaftMessages delivers a peer's messages to the local replicas. It responds to heartbeats
// for idle replicas without waking their actors.
func (mgr *Manager) DispatchRaftMessages(from metadata.NodeID, messages []transport.RaftMessage) {
	full := mgr.shouldDropAppends()
	running := mgr.replicas.snapshot()
	responses := heartbeatBatcher{capacity: len(messages)}

	for i := range messages {
		m := &messages[i]
		if full && logmgr.ConsumesDiskSpace(m.RaftGroup, m.Message) {
			continue
		}
		h := running.byRaftGroup[m.RaftGroup]
		if h == nil {
			continue
		}

		// A heartbeat can arrive undecoded, because an idle replica can recognize the expected one
		// by its bytes. A heartbeat that does not match gets a second attempt after it is decoded.
		resp, handled := h.ref.HandleIdleHeartbeat(m)
		if !handled && m.Message == nil {
			if err := m.Decode(); err != nil {
				mgr.nodeCtx.Log.Warn("dropping undecodable Raft message",
					"peer", from, "partition", mgr.nodeCtx.RaftGroupName(m.RaftGroup), "error", err)
				continue
			}
			resp, handled = h.ref.HandleIdleHeartbeat(m)
		}

		switch {
		case !handled:
			h.ref.Send(replica.NewStep(from, *m))
		case resp.Message != nil:
			responses.add(m.RaftGroup, resp)
		}
	}

	responses.send(mgr.nodeCtx.Transport)
	mgr.nodeCtx.Transport.Flush()
}

// ReportUnreachable notifies the local replica that a message to another replica was not delivered.
func (mgr *Manager) ReportUnreachable(s storage.RaftGroupID, to storage.ReplicaID) {
	if ref := mgr.replicas.Get(s); ref != nil {
		ref.Send(&replica.Unreachable{To: to})
	}
}

// ReportNodeDown notifies the local followers of a peer that it is down. Other replicas are not woken.
func (mgr *Manager) ReportNodeDown(peer metadata.NodeID) {
	down := &replica.NodeDown{Node: peer}
	for _, ref := range mgr.replicas.All() {
		if ref.MayFollow(peer) {
			ref.Send(down)
		}
	}
}
