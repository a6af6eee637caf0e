package transport

import (
	"encoding/binary"
	"fmt"
	"runtime/debug"
	"sync"

	"github.com/asynkron/protoactor-go/actor"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// inbound takes all frames of one lane, each on the goroutine that reads the peer's stream: to hand
// them to another one would cost more than most frames do. It is an actor as well, for what the
// node asks itself.
type inbound struct {
	remotes       *Remotes
	lane          lane
	snapshotActor actors.Address // set before the lane starts listening

	mu   sync.Mutex
	from map[metadata.NodeID]*arrivals // of nodes that are or were peers
}

// arrivals is what came from one peer over one lane, in order. Two streams of a peer can overlap
// when it connects anew.
type arrivals struct {
	mu       sync.Mutex
	inbox    *inbox          // of a peer; nil before the first
	messages []Raft          // of the frame before, empty: for the next one
	marks    []raftGroupMark // that wait for their raft frame
}

// of returns the arrivals from a node; those from one that is no peer are not kept.
func (i *inbound) of(n metadata.NodeID, p *peer) *arrivals {
	i.mu.Lock()
	defer i.mu.Unlock()
	a := i.from[n]
	if a == nil {
		a = &arrivals{}
		if p != nil {
			i.from[n] = a
		}
	}
	return a
}

// HandleBatch implements actors.Actor.
func (i *inbound) HandleBatch(messages []any) {
	for _, m := range messages {
		if v, ok := m.(*message); ok {
			i.arrived(v.frame)
		}
	}
}

// Stopped implements actors.Actor.
func (i *inbound) Stopped() {}

// reportPanic must be deferred. It reports a panic as fatal, because the node's state may be
// inconsistent.
func (i *inbound) reportPanic() {
	if cause := recover(); cause != nil {
		i.remotes.options.Fatal(fmt.Errorf("panic while handling a peer message: %v\n%s", cause, debug.Stack()))
	}
}

// arrived handles a received frame.
func (i *inbound) arrived(frame []byte) {
	defer i.reportPanic()
	if err := i.take(frame); err != nil {
		i.remotes.log.Warn("a frame of a peer was dropped", "error", err, "bytes", len(frame))
	}
}

// take handles one frame.
func (i *inbound) take(b []byte) error {
	f, err := parseFrame(b)
	if err != nil {
		return err
	}
	r := i.remotes
	if f.to != r.options.Self && !(f.to == anyone && f.kind == frameAsk) {
		return nil // meant for a node that had this address before
	}
	p := r.peer(f.from)
	if p != nil && f.lane == control && p.hear(f, r.now()) {
		r.poke()
	}
	if p != nil {
		p.meter.received(f.lane, len(b))
	}
	switch f.kind {
	case framePing:
		r.pong(f.from, string(f.body))
	case framePong:
	case frameAsk:
		return r.asked(f)
	case frameAnswer:
		return r.asks.answer(f.from, f.body)
	case frameCredit:
		return credited(p, f)
	case frameMarks, frameRaft, frameTell:
		return i.ordered(p, f)
	default:
		return errFrame
	}
	return nil
}

// ordered takes a frame of those that are delivered one after the other.
func (i *inbound) ordered(p *peer, f frame) error {
	a := i.of(f.from, p)
	a.mu.Lock()
	defer a.mu.Unlock()
	switch f.kind {
	case frameMarks:
		return a.noted(f)
	case frameRaft:
		return i.raft(p, a, f)
	}
	return i.told(p, a, f)
}

// raft delivers raft messages.
func (i *inbound) raft(p *peer, a *arrivals, f frame) error {
	messages, err := parseRaft(a.messages[:0], f.body)
	if err != nil {
		return err
	}
	defer a.keep(messages)
	a.mark(messages)
	n := 0
	for _, m := range messages {
		n += weight(m.Message)
		if m.Message.GetType() == raftpb.MsgSnap {
			p.countSnapshotMessage(typeOffer, viaFrame)
		}
	}
	i.counted(p, a, f, n, func() { i.remotes.receiver.Raft(f.from, messages) })
	return nil
}

// keptMessages is the largest slice that is kept for the next frame.
const keptMessages = 4096

// keep keeps the slice of messages that were delivered.
func (a *arrivals) keep(messages []Raft) {
	clear(messages)
	if cap(messages) > keptMessages {
		messages = nil
	}
	a.messages = messages
}

// told delivers what was told.
func (i *inbound) told(p *peer, a *arrivals, f frame) error {
	kind, body, err := shortString(f.body)
	if err != nil {
		return err
	}
	i.counted(p, a, f, told{kind, body}.weight(), func() { err = i.deliverTell(p, f.from, kind, body) })
	return err
}

// counted delivers n bytes and gives credit for them, unless the frame is of a connection that
// ended: what it brought was sent again, or given up.
func (i *inbound) counted(p *peer, a *arrivals, f frame, n int, deliver func()) {
	if p == nil {
		deliver()
		return
	}
	if a.inbox == nil {
		a.inbox = &inbox{session: f.session}
	}
	if !a.inbox.open(f.session) {
		return
	}
	deliver()
	if !a.inbox.add(n) {
		return
	}
	c := i.remotes.frame(frameCredit, f.lane, f.from)
	c.session = f.session
	b := binary.BigEndian.AppendUint64(c.begin(16), f.session)
	p.out[control].Send(binary.BigEndian.AppendUint64(b, uint64(a.inbox.received)))
}

func credited(p *peer, f frame) error {
	if len(f.body) != 16 {
		return errFrame
	}
	if p != nil {
		p.windows[f.lane].credit(binary.BigEndian.Uint64(f.body), int64(binary.BigEndian.Uint64(f.body[8:])))
	}
	return nil
}

// pong answers a ping. Who cannot be reached goes on to ask: one answer waits for a connection.
func (r *Remotes) pong(to metadata.NodeID, address string) {
	if !r.dials[control].answers(address) {
		return
	}
	f := r.frame(framePong, control, to)
	f.session = r.lifeFor(to)
	r.reply(address, append(f.begin(len(r.features)), r.features...))
}

// nonPeerLifeBit is the only bit in which the two values that lifeFor can return differ.
const nonPeerLifeBit = 2

// lifeFor is the life that a node is told of. One that is no peer here is told another one: what it
// sends brings no credit, and its windows fill. Once it is a peer it hears of the real one, takes
// this process for a new one, and begins anew.
func (r *Remotes) lifeFor(n metadata.NodeID) uint64 {
	if r.peer(n) == nil {
		return r.life ^ nonPeerLifeBit // never 0: lives are odd
	}
	return r.life
}

// reply sends a frame to whoever listens at an address, known as a peer or not.
func (r *Remotes) reply(address string, frame []byte) {
	r.sendTo(address, &message{frame: frame})
}

func (r *Remotes) sendTo(address string, m *message) {
	if p := r.peerAt(control, address); p != nil {
		p.meter.sent(control, len(m.frame))
	}
	r.systems[control].Protoactor().Root.Send(actor.NewPID(address, linkName), m)
}
