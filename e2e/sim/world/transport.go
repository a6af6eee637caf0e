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
	options    transport.Options
	receiver   transport.Receiver
	peers      map[metadata.NodeID]*peerConn
	peerIDs    []metadata.NodeID // deterministic iteration order
	needsFlush bool              // messages are buffered
}

type peerConn struct {
	up   bool
	lost chan struct{}              // closed to fail the pending RPCs
	out  [2][]transport.RaftMessage // buffered until Flush, by traffic class
	bulk *bulkLink
}

var _ transport.Transport = (*simTransport)(nil)

// Start implements transport.Transport.
func (t *simTransport) Start(r transport.Receiver) error {
	t.receiver = r
	return nil
}

// Addresses implements transport.Transport.
func (t *simTransport) Addresses() (listen, advertised transport.Address) { return listen, advertised }

// SetPeer implements transport.Transport. Machines are found by their id.
func (t *simTransport) SetPeer(n metadata.NodeID, _ transport.Address) {
	if _, known := t.peers[n]; known || n == t.p.Machine.ID {
		return
	}

	t.peers[n] = &peerConn{bulk: newBulkLink(t, n)}
	t.peerIDs = append(t.peerIDs, n)
	t.dial(n, t.peers[n])
}

// dial pings a peer until a response arrives, which brings the connection up. Only a process exit,
// a reset or the node itself closes a connection: a network fault merely delays or drops messages.
func (t *simTransport) dial(n metadata.NodeID, conn *peerConn) {
	w := t.p.world
	t.p.After(w.RandDuration(maxConnectDelay), func() {
		if conn.up || t.peers[n] != conn {
			return
		}

		// Schedule the next attempt first, because this ping or its response can be lost.
		t.dial(n, conn)
		m := w.Machines[n]
		if m == nil || m.Process == nil {
			return
		}

		other := m.Process
		w.sendPacket(t.p, other, false, func() {
			if other.transport.receiver != nil {
				w.sendPacket(other, t.p, false, func() { t.setPeerState(n, true) })
			}
		})
	})
}

// FailCalls implements transport.Transport.
func (t *simTransport) FailCalls(n metadata.NodeID) {
	if t.Up(n) {
		close(t.peers[n].lost)
		t.peers[n].lost = make(chan struct{})
	}
}

// Reconnect implements transport.Transport.
func (t *simTransport) Reconnect(n metadata.NodeID) {
	t.p.After(0, func() { t.setPeerState(n, false) })
}

// RemovePeer implements transport.Transport.
func (t *simTransport) RemovePeer(n metadata.NodeID) {
	if conn := t.peers[n]; conn != nil {
		conn.bulk.reset()
		conn.bulk.queue.Window.Close()
	}

	delete(t.peers, n)
	for i, o := range t.peerIDs {
		if o == n {
			t.peerIDs = append(t.peerIDs[:i:i], t.peerIDs[i+1:]...)
			return
		}
	}
}

// setPeerState notifies the node of a connection state change.
func (t *simTransport) setPeerState(n metadata.NodeID, up bool) {
	conn := t.peers[n]
	if conn == nil || conn.up == up || t.receiver == nil {
		return
	}

	conn.up = up
	conn.bulk.reset()
	if up {
		conn.lost = make(chan struct{})
	} else {
		close(conn.lost)
		t.dial(n, conn)
	}

	t.p.world.Tracef(t.p, "connection to n%d up: %t", n, up)
	t.receiver.OnPeerStateChange(n, up)
}

// bulkThresholdBytes is the entry size above which a message uses the bulk traffic class. This
// reorders appends, as overlapping connections can in production. The real transport otherwise
// sends a Raft group's appends on one connection, and so do links with a limited bandwidth.
const bulkThresholdBytes = 4 << 10

// Send implements transport.Transport.
func (t *simTransport) Send(to metadata.NodeID, m transport.RaftMessage) {
	w := t.p.world
	if m.RaftGroup != 0 { // liveness probes belong to no Raft group
		w.checkOutgoingMessage(t.p, m)
	}

	conn := t.peers[to]
	if conn == nil || !conn.up {
		t.p.After(0, func() { t.receiver.Unreachable(m.RaftGroup, storage.ReplicaID(m.Message.GetTo())) })
		return
	}

	if m.IsBulk() {
		conn.bulk.send(transport.NewBulkMessage(m))
	} else {
		t.buffer(to, m)
	}
}

// buffer holds a message for a known peer until the next Flush.
func (t *simTransport) buffer(to metadata.NodeID, m transport.RaftMessage) {
	class := 0
	if isBulk(m.Message) {
		class = 1
	}

	conn := t.peers[to]
	conn.out[class] = append(conn.out[class], m)
	t.needsFlush = true
}

// Window implements transport.Transport.
func (t *simTransport) Window(to metadata.NodeID) *transport.Window {
	if conn := t.peers[to]; conn != nil {
		return conn.bulk.queue.Window
	}
	return transport.NewUnlimitedWindow()
}

func (t *simTransport) isBulkBlocked(to metadata.NodeID) bool {
	blocked := t.p.world.Network.BulkBlocked
	return blocked != nil && blocked(t.p.Machine.ID, to)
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
func (t *simTransport) Stats() []transport.PeerStats { return nil }

// RejectedConnections implements transport.Transport. Simulated peers are not authenticated.
func (t *simTransport) RejectedConnections() uint64 { return 0 }

// SendHeartbeats implements transport.Transport.
func (t *simTransport) SendHeartbeats(to metadata.NodeID, heartbeats []transport.RaftMessage) {
	if k := t.peers[to]; k != nil {
		k.out[0] = slices.Grow(k.out[0], len(heartbeats))
	}
	for _, m := range heartbeats {
		t.Send(to, m)
	}
}

// Flush implements transport.Transport.
func (t *simTransport) Flush() {
	if !t.needsFlush {
		return
	}

	t.needsFlush = false
	for _, n := range t.peerIDs {
		conn := t.peers[n]
		for class, messages := range conn.out {
			if len(messages) > 0 {
				conn.out[class] = nil
				t.transmit(n, class == 1, messages)
			}
		}
	}
}

func (t *simTransport) transmit(to metadata.NodeID, bulk bool, messages []transport.RaftMessage) {
	w := t.p.world
	other := w.Machines[to].Process
	if other == nil {
		return
	}

	from := t.p.Machine.ID
	w.sendPacket(t.p, other, bulk, func() {
		if other.transport.receiver == nil {
			return
		}

		copies := make([]transport.RaftMessage, len(messages))
		own := make([]raftpb.Message, len(messages))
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

	c.Type = m.Type
	c.To = m.To
	c.From = m.From
	c.Term = m.Term
	c.LogTerm = m.LogTerm
	c.Index = m.Index
	c.Commit = m.Commit
	c.Vote = m.Vote
	c.Snapshot = m.Snapshot
	c.Reject = m.Reject
	c.RejectHint = m.RejectHint
	c.Context = m.Context
	c.Entries = append(c.Entries, m.Entries...)
	return c
}

var errNotConnected = errors.New("sim: peer is not connected")

// Call implements transport.Transport.
func (t *simTransport) Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error) {
	conn := t.peers[to]
	if conn == nil || !conn.up || t.p.world.Machines[to].Process == nil {
		return nil, errNotConnected
	}
	return t.callProcess(ctx, t.p.world.Machines[to].Process, conn.lost, kind, body)
}

// CallAddress implements transport.Transport.
func (t *simTransport) CallAddress(ctx context.Context, address, kind string, body []byte) ([]byte, error) {
	for _, id := range t.p.world.NodeIDs {
		if m := t.p.world.Machines[id]; m.controlAddr() == address && m.Process != nil {
			return t.callProcess(ctx, m.Process, nil, kind, body)
		}
	}
	return nil, errNotConnected
}

func (t *simTransport) callProcess(
	ctx context.Context, other *Process, lost <-chan struct{}, kind string, body []byte,
) ([]byte, error) {
	w := t.p.world
	done := make(chan struct{})
	var response []byte
	var callErr error
	responded := false
	me := t.p.Machine.ID

	w.sendPacket(t.p, other, false, func() {
		if other.transport.receiver == nil {
			return
		}
		w.RecordEvent(other, "received RPC %s from n%d", kind, me)
		other.transport.receiver.HandleRPC(me, kind, append([]byte(nil), body...), func(b []byte, err error) {
			b = append([]byte(nil), b...)
			w.maybeDelayResponse(func() {
				w.sendPacket(other, t.p, false, func() {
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

	switch (Runtime{t.p}).Wait(actors.Forever, done, ctx.Done(), lost) {
	case 1:
		return nil, ctx.Err()
	case 2:
		return nil, errNotConnected
	}
	return response, callErr
}

// Notify implements transport.Transport.
func (t *simTransport) Notify(to metadata.NodeID, kind string, body []byte) {
	t.deliver(to, false, func(r transport.Receiver) { r.HandleNotification(t.p.Machine.ID, kind, slices.Clone(body)) })
}

// RequestChunks implements transport.Transport.
func (t *simTransport) RequestChunks(to metadata.NodeID, request *raft.ChunkRequest) {
	m := snapshotpb.NewChunkRequest(request)
	t.deliver(to, false, func(r transport.Receiver) { r.HandleChunkRequest(t.p.Machine.ID, m.ToRaft()) })
}

// SendChunk implements transport.Transport.
func (t *simTransport) SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool {
	if !t.Up(to) {
		return false
	}

	t.peers[to].bulk.send(transport.NewBulkChunk(chunk))
	return true
}

// deliver calls f on the peer, subject to network faults. It returns false if the peer is down.
func (t *simTransport) deliver(to metadata.NodeID, bulk bool, f func(transport.Receiver)) bool {
	conn := t.peers[to]
	if conn == nil || !conn.up || t.p.world.Machines[to].Process == nil {
		return false
	}

	other := t.p.world.Machines[to].Process
	t.p.world.sendPacket(t.p, other, bulk, func() {
		if other.transport.receiver != nil {
			f(other.transport.receiver)
		}
	})
	return true
}

// Up implements transport.Transport.
func (t *simTransport) Up(n metadata.NodeID) bool { return t.peers[n] != nil && t.peers[n].up }

// Stop implements transport.Transport.
func (t *simTransport) Stop() { t.receiver = nil }

// maybeDelayResponse sends an RPC response. Transaction scenarios occasionally delay it, so that it
// can arrive after the transaction has ended.
func (w *World) maybeDelayResponse(send func()) {
	if w.lateResponseOneIn > 0 && !w.Healed && w.OneIn(w.lateResponseOneIn) {
		w.After(w.RandDuration(20*time.Millisecond), send)
		return
	}
	send()
}
