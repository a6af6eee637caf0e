package world

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/actors/transport/snapshotpb"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// simTransport implements transport.Transport over the simulated network.
type simTransport struct {
	p          *Process
	receiver   transport.Receiver
	peers      map[metadata.NodeID]*peerConn
	peerIDs    []metadata.NodeID // deterministic iteration order
	needsFlush bool              // messages are buffered
}

type peerConn struct {
	up   bool
	lost chan struct{}              // closed when the connection goes down, which fails its RPCs
	out  [2][]transport.RaftMessage // buffered until Flush, by traffic class
}

var _ transport.Transport = (*simTransport)(nil)

// Start implements transport.Transport.
func (l *simTransport) Start(r transport.Receiver) error {
	l.receiver = r
	return nil
}

// Addresses implements transport.Transport.
func (l *simTransport) Addresses() (listen, advertised transport.Address) { return listen, advertised }

// SetPeer implements transport.Transport. Machines are found by their id.
func (l *simTransport) SetPeer(n metadata.NodeID, _ transport.Address) {
	if _, known := l.peers[n]; known || n == l.p.Machine.ID {
		return
	}
	l.peers[n] = &peerConn{}
	l.peerIDs = append(l.peerIDs, n)
	l.p.world.SchedulePeerCheck(l.p.Machine.ID, n)
	l.p.world.SchedulePeerCheck(n, l.p.Machine.ID)
}

// RemovePeer implements transport.Transport.
func (l *simTransport) RemovePeer(n metadata.NodeID) {
	delete(l.peers, n)
	for i, o := range l.peerIDs {
		if o == n {
			l.peerIDs = append(l.peerIDs[:i:i], l.peerIDs[i+1:]...)
			return
		}
	}
}

// setPeerState notifies the node of a connection state change.
func (l *simTransport) setPeerState(n metadata.NodeID, up bool) {
	k := l.peers[n]
	if k == nil || k.up == up || l.receiver == nil {
		return
	}
	if k.up = up; up {
		k.lost = make(chan struct{})
	} else {
		close(k.lost)
	}
	l.p.world.Tracef(l.p, "connection to n%d up: %t", n, up)
	l.receiver.OnPeerStateChange(n, up)
	l.p.world.SchedulePeerCheck(l.p.Machine.ID, n) // reachability may have changed again
}

// bulkThresholdBytes is the entry size above which a message uses the bulk traffic class. This
// reorders appends, as overlapping connections can in production. The real transport otherwise
// sends a Raft group's appends on one connection.
const bulkThresholdBytes = 4 << 10

// Send implements transport.Transport.
func (l *simTransport) Send(to metadata.NodeID, m transport.RaftMessage) {
	w := l.p.world
	if m.RaftGroup != 0 { // liveness probes belong to no Raft group
		w.checkOutgoingMessage(l.p, m)
	}
	k := l.peers[to]
	if k == nil || !k.up {
		l.p.After(0, func() { l.receiver.Unreachable(m.RaftGroup, storage.ReplicaID(m.Message.GetTo())) })
		return
	}
	if m.IsBulk() && l.isBulkBlocked(to) {
		return
	}
	class := 0
	if isBulk(m.Message) {
		class = 1
	}
	k.out[class] = append(k.out[class], m)
	l.needsFlush = true
}

func (l *simTransport) isBulkBlocked(to metadata.NodeID) bool {
	blocked := l.p.world.Network.BulkBlocked
	return blocked != nil && blocked(l.p.Machine.ID, to)
}

func isBulk(m *raftpb.Message) bool {
	if m.GetType() == raftpb.MsgSnap {
		return true
	}
	n := 0
	for _, e := range m.GetEntries() {
		n += len(e.Data)
	}
	return n > bulkThresholdBytes
}

// Stats implements transport.Transport. The simulator collects no statistics.
func (l *simTransport) Stats() []transport.PeerStats { return nil }

// RejectedConnections implements transport.Transport. Simulated peers are not authenticated.
func (l *simTransport) RejectedConnections() uint64 { return 0 }

// SendHeartbeats implements transport.Transport.
func (l *simTransport) SendHeartbeats(to metadata.NodeID, heartbeats []transport.RaftMessage) {
	if k := l.peers[to]; k != nil {
		k.out[0] = slices.Grow(k.out[0], len(heartbeats))
	}
	for _, m := range heartbeats {
		l.Send(to, m)
	}
}

// Flush implements transport.Transport.
func (l *simTransport) Flush() {
	if !l.needsFlush {
		return
	}
	l.needsFlush = false
	for _, n := range l.peerIDs {
		k := l.peers[n]
		for class, messages := range k.out {
			if len(messages) > 0 {
				k.out[class] = nil
				l.transmit(n, class == 1, messages)
			}
		}
	}
}

func (l *simTransport) transmit(to metadata.NodeID, bulk bool, messages []transport.RaftMessage) {
	w := l.p.world
	other := w.Machines[to].Process
	if other == nil {
		return
	}
	from := l.p.Machine.ID
	w.sendPacket(l.p, other, bulk, func() {
		if other.transport.receiver == nil {
			return
		}
		copies, own := make([]transport.RaftMessage, len(messages)), make([]raftpb.Message, len(messages))
		for i, m := range messages {
			w.hashReceivedMessage(other, m)
			copies[i] = transport.RaftMessage{
				RaftGroup: m.RaftGroup, Message: copyMessage(&own[i], m.Message, w.deepCopyMessages),
			}
		}
		other.transport.receiver.HandleRaft(from, copies)
	})
}

// copyMessage returns a copy of m for the receiver. Unless deep is set, it fills c and shares the
// immutable entries.
func copyMessage(c, m *raftpb.Message, deep bool) *raftpb.Message {
	if deep {
		return proto.CloneOf(m)
	}
	c.Type, c.To, c.From, c.Term, c.LogTerm, c.Index, c.Commit, c.Vote =
		m.Type, m.To, m.From, m.Term, m.LogTerm, m.Index, m.Commit, m.Vote
	c.Snapshot, c.Reject, c.RejectHint, c.Context = m.Snapshot, m.Reject, m.RejectHint, m.Context
	c.Entries = append(c.Entries, m.Entries...)
	return c
}

var errNotConnected = errors.New("sim: peer is not connected")

// Call implements transport.Transport.
func (l *simTransport) Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error) {
	k := l.peers[to]
	if k == nil || !k.up || l.p.world.Machines[to].Process == nil {
		return nil, errNotConnected
	}
	return l.callProcess(ctx, l.p.world.Machines[to].Process, k.lost, kind, body)
}

// CallAddress implements transport.Transport.
func (l *simTransport) CallAddress(ctx context.Context, address, kind string, body []byte) ([]byte, error) {
	for _, id := range l.p.world.NodeIDs {
		if m := l.p.world.Machines[id]; m.controlAddr() == address && m.Process != nil {
			return l.callProcess(ctx, m.Process, nil, kind, body)
		}
	}
	return nil, errNotConnected
}

func (l *simTransport) callProcess(
	ctx context.Context, other *Process, lost <-chan struct{}, kind string, body []byte,
) ([]byte, error) {
	w := l.p.world
	done := make(chan struct{})
	var response []byte
	var callErr error
	responded := false
	me := l.p.Machine.ID
	w.sendPacket(l.p, other, false, func() {
		if other.transport.receiver == nil {
			return
		}
		w.RecordEvent(other, "received RPC %s from n%d", kind, me)
		other.transport.receiver.HandleRPC(me, kind, append([]byte(nil), body...), func(b []byte, err error) {
			b = append([]byte(nil), b...)
			w.maybeDelayResponse(func() {
				w.sendPacket(other, l.p, false, func() {
					if responded { // duplicate response
						return
					}
					responded = true
					response, callErr = b, err
					if err != nil {
						callErr = &transport.RemoteError{Text: err.Error()}
					}
					close(done)
				})
			})
		})
	})
	switch (Runtime{l.p}).Wait(actors.Forever, done, ctx.Done(), lost) {
	case 1:
		return nil, ctx.Err()
	case 2:
		return nil, errNotConnected
	}
	return response, callErr
}

// Notify implements transport.Transport.
func (l *simTransport) Notify(to metadata.NodeID, kind string, body []byte) {
	l.deliver(to, false, func(r transport.Receiver) { r.HandleNotification(l.p.Machine.ID, kind, slices.Clone(body)) })
}

// RequestChunks implements transport.Transport.
func (l *simTransport) RequestChunks(to metadata.NodeID, request *raft.ChunkRequest) {
	m := snapshotpb.NewChunkRequest(request)
	l.deliver(to, false, func(r transport.Receiver) { r.HandleChunkRequest(l.p.Machine.ID, m.ToRaft()) })
}

// SendChunk implements transport.Transport.
func (l *simTransport) SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool {
	m := snapshotpb.NewChunk(chunk)
	return l.isBulkBlocked(to) || l.deliver(to, true, func(r transport.Receiver) {
		received, err := proto.CloneOf(m).ToRaft()
		if err != nil {
			panic(err) // The simulated network never corrupts messages, so the sender has a bug.
		}
		r.HandleChunk(l.p.Machine.ID, received)
	})
}

// deliver calls f on the peer, subject to network faults. It returns false if the peer is down.
func (l *simTransport) deliver(to metadata.NodeID, bulk bool, f func(transport.Receiver)) bool {
	k := l.peers[to]
	if k == nil || !k.up || l.p.world.Machines[to].Process == nil {
		return false
	}
	other := l.p.world.Machines[to].Process
	l.p.world.sendPacket(l.p, other, bulk, func() {
		if other.transport.receiver != nil {
			f(other.transport.receiver)
		}
	})
	return true
}

// Up implements transport.Transport.
func (l *simTransport) Up(n metadata.NodeID) bool { return l.peers[n] != nil && l.peers[n].up }

// Stop implements transport.Transport.
func (l *simTransport) Stop() { l.receiver = nil }

// maybeDelayResponse sends an RPC response. Transaction scenarios occasionally delay it, so that it
// can arrive after the transaction has ended.
func (w *World) maybeDelayResponse(send func()) {
	if w.lateResponseOneIn > 0 && !w.Healed && w.OneIn(w.lateResponseOneIn) {
		w.After(w.RandDuration(20*time.Millisecond), send)
		return
	}
	send()
}
