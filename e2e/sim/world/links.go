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

// links are a process's connections to the others.
type links struct {
	p        *Process
	receiver transport.Receiver
	peers    map[metadata.NodeID]*link
	order    []metadata.NodeID // of the peers
	sent     bool              // something waits for Flush
}

type link struct {
	up  bool
	out [2][]transport.RaftMessage // gathered until Flush, by lane
}

var _ transport.Transport = (*links)(nil)

// Start implements transport.Links.
func (l *links) Start(r transport.Receiver) error {
	l.receiver = r
	return nil
}

// Addresses implements transport.Links.
func (l *links) Addresses() (listen, advertised transport.Address) { return listen, advertised }

// SetPeer implements transport.Links. Machines are found by their id.
func (l *links) SetPeer(n metadata.NodeID, _ transport.Address) {
	if _, known := l.peers[n]; known || n == l.p.Machine.ID {
		return
	}
	l.peers[n] = &link{}
	l.order = append(l.order, n)
	l.p.world.WatchLink(l.p.Machine.ID, n)
	l.p.world.WatchLink(n, l.p.Machine.ID)
}

// RemovePeer implements transport.Links.
func (l *links) RemovePeer(n metadata.NodeID) {
	delete(l.peers, n)
	for i, o := range l.order {
		if o == n {
			l.order = append(l.order[:i:i], l.order[i+1:]...)
			return
		}
	}
}

// set tells the node that a link came up or went down.
func (l *links) set(n metadata.NodeID, up bool) {
	k := l.peers[n]
	if k == nil || k.up == up || l.receiver == nil {
		return
	}
	k.up = up
	l.p.world.Note(l.p, "link to n%d up: %t", n, up)
	l.receiver.OnPeerStateChange(n, up)
	l.p.world.WatchLink(l.p.Machine.ID, n) // it may have changed meanwhile
}

// bulkBytes is from how many bytes of entries a message takes the other lane. So appends overtake
// one another here, as they may where two connections to a node overlap; package remote sends all
// of a shard's on one.
const bulkBytes = 4 << 10

// Send implements transport.Links.
func (l *links) Send(to metadata.NodeID, m transport.RaftMessage) {
	w := l.p.world
	w.sending(l.p, m)
	k := l.peers[to]
	if k == nil || !k.up {
		l.p.After(0, func() { l.receiver.Unreachable(m.RaftGroup, storage.ReplicaID(m.Message.GetTo())) })
		return
	}
	at := 0
	if isBulk(m.Message) {
		at = 1
	}
	k.out[at] = append(k.out[at], m)
	l.sent = true
}

func isBulk(m *raftpb.Message) bool {
	if m.GetType() == raftpb.MsgSnap {
		return true
	}
	n := 0
	for _, e := range m.GetEntries() {
		n += len(e.Data)
	}
	return n > bulkBytes
}

// Stats implements transport.Links: nothing is measured.
func (l *links) Stats() []transport.PeerStats { return nil }

// RejectedConnections implements transport.Links: nobody is asked for proof.
func (l *links) RejectedConnections() uint64 { return 0 }

// SendHeartbeats implements transport.Links.
func (l *links) SendHeartbeats(to metadata.NodeID, beats []transport.RaftMessage) {
	if k := l.peers[to]; k != nil {
		k.out[0] = slices.Grow(k.out[0], len(beats))
	}
	for _, m := range beats {
		l.Send(to, m)
	}
}

// Flush implements transport.Links.
func (l *links) Flush() {
	if !l.sent {
		return
	}
	l.sent = false
	for _, n := range l.order {
		k := l.peers[n]
		for at, messages := range k.out {
			if len(messages) > 0 {
				k.out[at] = nil
				l.transmit(n, at == 1, messages)
			}
		}
	}
}

func (l *links) transmit(to metadata.NodeID, bulk bool, messages []transport.RaftMessage) {
	w := l.p.world
	other := w.Machines[to].Process
	if other == nil {
		return
	}
	from := l.p.Machine.ID
	w.post(l.p, other, bulk, func() {
		if other.links.receiver == nil {
			return
		}
		copies, own := make([]transport.RaftMessage, len(messages)), make([]raftpb.Message, len(messages))
		for i, m := range messages {
			w.received(other, m)
			copies[i] = transport.RaftMessage{RaftGroup: m.RaftGroup, Message: copied(&own[i], m.Message, w.wire)}
		}
		other.links.receiver.HandleRaft(from, copies)
	})
}

// copied returns a message of the receiver's own, in c if it can. Entries are shared, for nobody
// ever writes to them, unless wire says that all is to go over one.
func copied(c, m *raftpb.Message, wire bool) *raftpb.Message {
	if wire {
		return proto.CloneOf(m)
	}
	c.Type, c.To, c.From, c.Term, c.LogTerm, c.Index, c.Commit, c.Vote = m.Type, m.To, m.From, m.Term, m.LogTerm, m.Index, m.Commit, m.Vote
	c.Snapshot, c.Reject, c.RejectHint, c.Context = m.Snapshot, m.Reject, m.RejectHint, m.Context
	c.Entries = append(c.Entries, m.Entries...)
	return c
}

var errUnlinked = errors.New("sim: the node is not linked")

// Call implements transport.Links.
func (l *links) Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error) {
	k := l.peers[to]
	if k == nil || !k.up || l.p.world.Machines[to].Process == nil {
		return nil, errUnlinked
	}
	return l.ask(ctx, l.p.world.Machines[to].Process, kind, body)
}

// CallAddress implements transport.Links.
func (l *links) CallAddress(ctx context.Context, address, kind string, body []byte) ([]byte, error) {
	for _, id := range l.p.world.Order {
		if m := l.p.world.Machines[id]; m.control() == address && m.Process != nil {
			return l.ask(ctx, m.Process, kind, body)
		}
	}
	return nil, errUnlinked
}

func (l *links) ask(ctx context.Context, other *Process, kind string, body []byte) ([]byte, error) {
	w := l.p.world
	done := make(chan struct{})
	var answer []byte
	var failed error
	answered := false
	me := l.p.Machine.ID
	w.post(l.p, other, false, func() {
		if other.links.receiver == nil {
			return
		}
		w.Event(other, "asked %s by n%d", kind, me)
		other.links.receiver.HandleRPC(me, kind, append([]byte(nil), body...), func(b []byte, err error) {
			b = append([]byte(nil), b...)
			w.linger(func() {
				w.post(other, l.p, false, func() {
					if answered { // the answer came twice
						return
					}
					answered = true
					answer, failed = b, err
					if err != nil {
						failed = &transport.RemoteError{Text: err.Error()}
					}
					close(done)
				})
			})
		})
	})
	if (Runtime{l.p}).Wait(actors.Forever, done, ctx.Done()) == 1 {
		return nil, ctx.Err()
	}
	return answer, failed
}

// Notify implements transport.Links.
func (l *links) Notify(to metadata.NodeID, kind string, body []byte) {
	l.deliver(to, false, func(r transport.Receiver) { r.HandleNotification(l.p.Machine.ID, kind, slices.Clone(body)) })
}

// RequestChunks implements transport.Links.
func (l *links) RequestChunks(to metadata.NodeID, request *raft.ChunkRequest) {
	m := snapshotpb.NewChunkRequest(request)
	l.deliver(to, false, func(r transport.Receiver) { r.HandleChunkRequest(l.p.Machine.ID, m.ToRaft()) })
}

// SendChunk implements transport.Links.
func (l *links) SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool {
	m := snapshotpb.NewChunk(chunk)
	return l.deliver(to, true, func(r transport.Receiver) {
		received, err := proto.CloneOf(m).ToRaft()
		if err != nil {
			panic(err) // The simulated network never corrupts messages, so the sender has a bug.
		}
		r.HandleChunk(l.p.Machine.ID, received)
	})
}

// deliver calls f on the peer, subject to network faults. It returns false if the peer is down.
func (l *links) deliver(to metadata.NodeID, bulk bool, f func(transport.Receiver)) bool {
	k := l.peers[to]
	if k == nil || !k.up || l.p.world.Machines[to].Process == nil {
		return false
	}
	other := l.p.world.Machines[to].Process
	l.p.world.post(l.p, other, bulk, func() {
		if other.links.receiver != nil {
			f(other.links.receiver)
		}
	})
	return true
}

// Up implements transport.Links.
func (l *links) Up(n metadata.NodeID) bool { return l.peers[n] != nil && l.peers[n].up }

// Stop implements transport.Links.
func (l *links) Stop() { l.receiver = nil }

// linger has an answer from node to node leave at once, or, where there are transactions, now and
// then so late that what it was about may be over.
func (w *World) linger(leave func()) {
	if w.strays > 0 && !w.Healed && w.Chance(w.strays) {
		w.After(w.UpTo(20*time.Millisecond), leave)
		return
	}
	leave()
}
