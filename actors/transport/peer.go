package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/transport/snapshotpb"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// linkName is the name of the actor that frames are sent to, on every node and lane.
const linkName = "link"

// peer is what a node holds of another: for each lane an actor that packs frames, and the window
// that bounds what is under way.
type peer struct {
	id      metadata.NodeID
	address Address
	out     [numClasses]actors.Address
	windows [numClasses]window
	meter   *peerMeter

	up atomic.Bool
	// when something came over the control lane last, in ns of the process's clock; 0 if not since the
	// link was lost
	heard     atomic.Int64
	life      atomic.Uint64 // of the peer's process, as its pings tell; 0 if unknown
	lost      atomic.Bool   // the connection, or the peer's process, ended since the last look
	connected atomic.Bool   // this node's own connection on the control lane is there
	probed    atomic.Int64  // when a ping was sent that waits for the connection; 0 if none
	// snapshotActorsLife is the life of the last peer process that advertised snapshot actors.
	snapshotActorsLife atomic.Uint64

	mu        sync.Mutex
	snapshots map[snapshot]struct{} // sent in this session of the bulk lane
}

// snapshot is a raft snapshot to a replica. Raft waits for word of it, where it repeats everything
// else unasked.
type snapshot struct {
	raftGroup storage.RaftGroupID
	to        storage.ReplicaID
}

// hear notes a frame of the control lane and reports whether the peer's state may have changed by
// it. Only an answer to a ping brings a link up, because both ways must work; anything keeps it up.
func (p *peer) hear(f frame, now int64) bool {
	if f.kind == framePong {
		p.recordFeatures(f)
	}
	if f.kind == framePing || f.kind == framePong {
		if before := p.life.Swap(f.session); before != 0 && before != f.session {
			p.lost.Store(true) // another process than before, even if no connection was seen to end
			return true
		}
	}
	up := p.up.Load()
	if up || f.kind == framePong {
		p.heard.Store(now)
	}
	return !up && f.kind == framePong
}

func (p *peer) host(l trafficClass) string {
	if l == bulk {
		return p.address.Bulk
	}
	return p.address.Control
}

// outbound is the link actor of one peer and lane: it packs all that a turn brings into as few
// frames as possible.
type outbound struct {
	remotes *Remotes
	peer    *peer
	lane    trafficClass
	pid     *actor.PID
	last    *message // that protoactor was given to send; nil if frames go to the stream
	single  *single
}

// HandleBatch implements actors.Actor.
func (o *outbound) HandleBatch(messages []any) {
	p := packing{o: o}
	for i, m := range messages {
		switch m := m.(type) {
		case Raft:
			p.add(m, messages[i:])
		case []Raft:
			for _, beat := range m {
				p.add(beat, messages[i:])
			}
		case told:
			p.send() // in the order told
			o.send(o.tell(m))
		case snapshotpb.Message:
			p.send()
			o.sendToSnapshotActor(m)
		case []byte:
			o.send(m)
		case *message:
			o.ask(m)
		}
	}
	p.send()
}

// packing is the raft frame that a turn fills, and the marks that go before it.
type packing struct {
	o        *outbound
	b, marks []byte
}

// add adds a message, the first of those that follow. A large one has a frame for itself, where its
// entries can stay at the other end.
func (p *packing) add(m Raft, follow []any) {
	n := m.windowBytes()
	if n >= largeMessage {
		p.send()
		follow = follow[:1]
	}
	if len(m.Marks) > 0 {
		p.marks = p.o.addTraces(p.marks, m)
	}
	if p.b == nil {
		f := p.o.remotes.frame(frameRaft, p.o.lane, p.o.peer.id)
		f.session = p.o.peer.windows[p.o.lane].now()
		p.b = f.newPooledBuffer(roomFor(follow))
	}
	next, err := appendRaft(p.b, m)
	if err != nil {
		p.o.remotes.options.Fatal(err) // raft made a message that cannot be encoded
		return
	}
	if p.b = next; n >= largeMessage || len(p.b) >= frameTarget {
		p.send()
	}
}

// send sends the frame, if there is one.
func (p *packing) send() {
	if p.b != nil {
		p.o.sendWithTraces(p.marks, p.b)
		p.b, p.marks = nil, nil
	}
}

// roomFor is how many bytes the messages take that go into one frame.
func roomFor(messages []any) (capacity int) {
	for _, m := range messages {
		n := 0
		switch m := m.(type) {
		case Raft:
			n = m.encodedSize()
		case []Raft:
			for i := range m {
				n += m[i].encodedSize()
			}
		}
		if n >= largeMessage && capacity > 0 {
			break
		}
		if capacity += n; capacity >= frameTarget {
			break
		}
	}
	return capacity
}

// Stopped implements actors.Actor.
func (o *outbound) Stopped() {}

// told is something to be told.
type told struct {
	kind string
	body []byte
}

func (t told) weight() int { return 96 + len(t.body) }

func (o *outbound) tell(t told) []byte {
	f := o.remotes.frame(frameNotification, o.lane, o.peer.id)
	f.session = o.peer.windows[o.lane].now()
	b := f.newBuffer(1 + len(t.kind) + len(t.body))
	b = append(append(b, byte(len(t.kind))), t.kind...)
	return append(b, t.body...)
}

// Tell implements Links.
func (r *Remotes) Tell(to metadata.NodeID, kind string, body []byte) {
	r.tell(control, to, told{kind, body})
}

func (r *Remotes) tell(l trafficClass, to metadata.NodeID, t told) bool {
	p := r.peer(to)
	if p == nil || !p.up.Load() || !p.windows[l].take(t.weight()) {
		return false
	}
	p.out[l].Send(t)
	return true
}

// send gives a frame to the peer's stream. Where there is none, protoactor makes one for what it is
// given, and what comes meanwhile has to wait behind that. What a stream does not take is lost.
func (o *outbound) send(frame []byte) {
	if !o.stream(frame) {
		o.give(&message{frame: frame})
	}
}

// ask sends a question whose asker still waits.
func (o *outbound) ask(m *message) {
	if m.callerCtx.Err() == nil && !o.stream(m.frame) {
		o.give(m)
	}
}

// stream gives a frame to the peer's stream; false if there is none, or others have to go first.
func (o *outbound) stream(frame []byte) bool {
	if o.last != nil && !o.last.encoded.Load() {
		return false
	}
	s := o.remotes.dials[o.lane].establishedStream(o.pid.Address)
	if s == nil {
		return false
	}
	o.last = nil
	o.peer.meter.sent(o.lane, len(frame))
	_ = s.SendMsg(o.single.of(frame)) // protoactor, which reads the stream, hears of its end too
	o.single.of(nil)
	return true
}

// give has protoactor send a frame.
func (o *outbound) give(m *message) {
	o.peer.meter.sent(o.lane, len(m.frame))
	o.last = m
	o.remotes.systems[o.lane].Protoactor().Root.Send(o.pid, m)
}

// The names in a batch of frames. Nobody changes them, nor appends to them in place.
var (
	frameTypes   = []string{messageName}
	frameTargets = []string{linkName}
)

// single is a batch of one frame, as protoactor sends it, to be used again and again: gRPC is done
// with it, but for the frame, when it has taken it.
type single struct {
	message  remote.RemoteMessage
	envelope remote.MessageEnvelope
}

func newSingle() *single {
	s := &single{}
	s.message.MessageType = &remote.RemoteMessage_MessageBatch{MessageBatch: &remote.MessageBatch{
		TypeNames: frameTypes, Targets: frameTargets, Envelopes: []*remote.MessageEnvelope{&s.envelope},
	}}
	return s
}

func (s *single) of(frame []byte) *remote.RemoteMessage {
	s.envelope.MessageData = frame
	return &s.message
}

// frame starts a frame to a node.
func (r *Remotes) frame(k frameKind, l trafficClass, to metadata.NodeID) *frame {
	return &frame{kind: k, class: l, from: r.options.Self, to: to, incarnation: r.options.Incarnation}
}

// Send implements Links.
func (r *Remotes) Send(to metadata.NodeID, m Raft) {
	p := r.peer(to)
	l := trafficClassOf(m.Message)
	if p == nil || !p.up.Load() || !p.windows[l].take(estimateMessageBytes(m.Message)) {
		if p != nil {
			p.meter.lanes[l].dropped.Add(1)
		}
		if n := estimateMessageBytes(m.Message); n > largestFrame {
			r.log.Error("a raft message is too large to be sent: the replica stays behind", "shard", m.RaftGroup, "to", to, "type", m.Message.GetType(), "bytes", n, "limit", largestFrame)
		}
		r.receiver.Unreachable(m.RaftGroup, storage.ReplicaID(m.Message.GetTo()))
		return
	}
	if m.Message.GetType() == raftpb.MsgSnap {
		p.mu.Lock()
		p.snapshots[snapshot{m.RaftGroup, storage.ReplicaID(m.Message.GetTo())}] = struct{}{}
		p.mu.Unlock()
		if p.hasSnapshotActors() {
			p.out[l].Send(snapshotpb.NewOffer(m.RaftGroup, m.Message))
			return
		}
	}
	p.out[l].Send(m)
}

// resetBulk begins another session of a peer's bulk lane and reports the snapshots of the one that
// ended.
func (r *Remotes) resetBulk(p *peer) {
	p.windows[bulk].reset()
	p.mu.Lock()
	gone := p.snapshots
	p.snapshots = make(map[snapshot]struct{})
	p.mu.Unlock()
	for s := range gone {
		r.receiver.Unreachable(s.raftGroup, s.to)
	}
}

// Flush implements Links: the link actors pack what has gathered by the time of their turn.
func (r *Remotes) Flush() {}

// ping asks a peer for a sign of life, unless it gave one just now: between nodes that share shards
// there are always beats. What is sent while there is no connection waits for it, so then only one
// is sent, and another now and then should it have been lost.
func (r *Remotes) ping(p *peer) {
	now := r.now()
	switch connected := p.connected.Load(); {
	case connected && p.up.Load() && time.Duration(now-p.heard.Load()) < quietFor:
		return
	case !connected:
		if probed := p.probed.Load(); probed != 0 && time.Duration(now-probed) < probeEvery {
			return
		}
		p.probed.Store(now)
	}
	f := r.frame(framePing, control, p.id)
	f.session = r.life
	p.out[control].Send(append(f.newBuffer(len(r.advertised.Control)), r.advertised.Control...))
}

// look notes whether a peer has been silent too long.
func (r *Remotes) look(p *peer, now int64) {
	lost := p.lost.Swap(false)
	if lost {
		p.heard.Store(0)
	}
	heard := p.heard.Load()
	up := heard != 0 && time.Duration(now-heard) < silentFor
	if p.up.Swap(up) == up {
		return
	}
	p.windows[control].reset()
	r.resetBulk(p)
	if !up {
		r.asks.failCallsTo(p.id)
	}
	r.receiver.Linked(p.id, up)
	if !up && !lost {
		// a connection over which nothing comes would come back late, if ever: repetitions get rare
		for l := range numClasses {
			r.hangUp(l, p.host(l))
		}
	}
}
