package replicamgr

import (
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// noRoom reports whether the disk is full, or so much waits for it, that nothing is taken from
// other nodes that needs space. It is dropped as if it were lost: they send it again.
func (hs *Hosting) noRoom() bool { return hs.Space.LocalLevel() == diskspace.Full || hs.Crowded() }

// HandOut gives the messages of a node to the replicas here.
func (hs *Hosting) HandOut(from metadata.NodeID, messages []transport.RaftMessage) {
	full := hs.noRoom()
	running, answers := hs.replicas.now(), heartbeatBatcher{capacity: len(messages)}
	for i := range messages {
		m := &messages[i]
		if full && logmgr.ConsumesDiskSpace(m.RaftGroup, m.Message) {
			continue
		}
		h := running.byRaftGroup[m.RaftGroup]
		if h == nil {
			continue
		}
		answer, ok := h.ref.HandleIdleHeartbeat(m)
		if !ok && m.Message == nil {
			if err := m.Decode(); err != nil {
				hs.here.Log.Warn("a message of a peer was dropped", "peer", from, "partition", hs.here.RaftGroupName(m.RaftGroup), "error", err)
				continue
			}
			answer, ok = h.ref.HandleIdleHeartbeat(m)
		}
		switch {
		case !ok:
			h.ref.Send(replica.NewStep(from, *m))
		case answer.Message != nil:
			answers.add(m.RaftGroup, answer)
		}
	}
	answers.send(hs.here.Transport)
	hs.here.Transport.Flush()
}

// Unreachable tells a replica here that another one was not reached.
func (hs *Hosting) Unreachable(s storage.RaftGroupID, to storage.ReplicaID) {
	if ref := hs.replicas.Get(s); ref != nil {
		ref.Send(&replica.Unreachable{To: to})
	}
}

// Down tells the replicas here that a node is down.
func (hs *Hosting) Down(peer metadata.NodeID) {
	hs.replicas.Each(func(ref *replica.Ref) { ref.Send(&replica.NodeDown{Node: peer}) })
}
