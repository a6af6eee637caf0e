package transport

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/transport/snapshotpb"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// frameActorName is the name of the actor that receives frames in each traffic class. It is part of
// the wire format and, like messageName, must not change.
const frameActorName = "link"

// peer is the connection state for a remote node. Each traffic class has an outbound actor and a
// flow control window.
type peer struct {
	id      metadata.NodeID
	address Address
	out     [numClasses]actors.Address
	windows [numClasses]Window
	metrics *peerMetrics

	version atomic.Pointer[Version] // nil until the peer reports it, and after a disconnect

	up         atomic.Bool
	confirmed  atomic.Bool   // a pong has arrived since the last disconnect
	mustRedial atomic.Bool   // Reconnect was called since the last updatePeerState
	mustPing   atomic.Bool   // an unknown process has sent a ping since the last maybePing
	bootID     atomic.Uint64 // identifies the peer process; 0 if unknown
	lost       atomic.Bool   // disconnected or restarted since the last updatePeerState
	connected  atomic.Bool   // the outgoing control connection is established
	lastProbe  atomic.Int64  // time of the ping queued while disconnected, or 0
	isPaused   atomic.Bool   // the peer may have been notified that this node is busy
}

// observeControlFrame reports whether a frame may have changed the state of the connection. Only a
// pong changes it, because it confirms both directions and comes from the peer's address.
func (p *peer) observeControlFrame(f frame) bool {
	// The sender of a ping can be a restarted peer, or a clone elsewhere. The next pong shows
	// which.
	if f.kind == framePing && f.session != p.bootID.Load() {
		p.mustPing.Store(true)
	}
	if f.kind != framePong {
		return false
	}

	p.version.Store(new(f.senderVersion()))

	before := p.bootID.Swap(f.session)
	if before != 0 && before != f.session {
		p.lost.Store(true) // the peer restarted, even if no disconnect was observed
		return true
	}
	wasConfirmed := p.confirmed.Swap(true)
	return !wasConfirmed
}

// observeRejectedPong takes the peer down if another process has replaced it without a disconnect.
func (p *peer) observeRejectedPong() {
	if p.confirmed.Load() {
		p.lost.Store(true)
	}
}

func (p *peer) addressFor(class trafficClass) string {
	if class == bulk {
		return p.address.Bulk
	}
	return p.address.Control
}

// outbound is the sending actor for one peer and traffic class. It packs each mailbox batch into as
// few frames as possible.
type outbound struct {
	transport *GRPCTransport
	peer      *peer
	class     trafficClass
	pid       *actor.PID
	last      *message // last message queued in protoactor; nil when sending directly
	batch     *singleFrameBatch
}

// HandleBatch implements actors.Actor.
func (o *outbound) HandleBatch(messages []any) {
	builder := frameBuilder{o: o}
	for i, m := range messages {
		switch m := m.(type) {
		case RaftMessage:
			builder.add(m, messages[i:])
		case []RaftMessage:
			for _, heartbeat := range m {
				builder.add(heartbeat, messages[i:])
			}
		case notification:
			builder.flush() // preserve send order
			o.send(o.encodeNotification(m))
		case snapshotpb.Message:
			builder.flush()
			o.sendToSnapshotActor(m)
		case awaitSocket:
			builder.flush()
			o.awaitSocket()
		case []byte:
			o.send(m)
		case *message:
			o.sendRequest(m)
		}
	}
	builder.flush()
}

// frameBuilder accumulates a Raft frame and its preceding trace frame.
type frameBuilder struct {
	o         *outbound
	b, traces []byte
}

// add appends m. remaining starts with m and is used to size a new buffer. A large message gets its
// own frame, so that the receiver need not copy its entries.
func (b *frameBuilder) add(m RaftMessage, remaining []any) {
	isLarge := m.windowBytes() >= largeMessage
	if isLarge {
		b.flush()
		remaining = remaining[:1]
	}

	if len(m.Traces) > 0 {
		b.traces = b.o.addTraces(b.traces, m)
	}
	if b.b == nil {
		f := b.o.transport.newFrame(frameRaft, b.o.class, b.o.peer.id)
		f.session = b.o.peer.windows[b.o.class].Session()
		b.b = f.newPooledBuffer(estimateFrameBytes(remaining))
	}

	next, err := appendRaft(b.b, m)
	if err != nil {
		b.o.transport.options.Fatal(err) // Raft produced an unencodable message
		return
	}
	b.b = next

	if isLarge || len(b.b) >= frameTarget {
		b.flush()
	}
}

// flush sends the pending frame, if any.
func (b *frameBuilder) flush() {
	if b.b != nil {
		b.o.sendWithTraces(b.traces, b.b)
		b.b = nil
		b.traces = nil
	}
}

// estimateFrameBytes returns the size of the leading messages that fit in one frame.
func estimateFrameBytes(messages []any) (capacity int) {
	for _, m := range messages {
		n := 0
		switch m := m.(type) {
		case RaftMessage:
			n = m.encodedSize()
		case []RaftMessage:
			for i := range m {
				n += m[i].encodedSize()
			}
		}

		if n >= largeMessage && capacity > 0 {
			break
		}
		capacity += n
		if capacity >= frameTarget {
			break
		}
	}
	return capacity
}

// Stopped implements actors.Actor.
func (o *outbound) Stopped() {}

// notification is a one-way message.
type notification struct {
	kind string
	body []byte
}

func (n notification) windowBytes() int { return 96 + len(n.body) }

func (o *outbound) encodeNotification(t notification) []byte {
	f := o.transport.newFrame(frameNotification, o.class, o.peer.id)
	f.session = o.peer.windows[o.class].Session()

	b := f.newBuffer(1 + len(t.kind) + len(t.body))
	b = appendShortString(b, t.kind)
	return append(b, t.body...)
}

// Notify implements Transport.
func (r *GRPCTransport) Notify(to metadata.NodeID, kind string, body []byte) {
	p := r.peer(to)
	if p == nil || !p.up.Load() {
		return
	}

	n := notification{kind: kind, body: body}
	if p.windows[control].tryAcquire(n.windowBytes()) {
		p.out[control].Send(n)
	}
}

// send writes a frame to the peer's stream. Without a stream it queues the frame in protoactor,
// which dials, and later frames queue after it. Failed writes are dropped.
func (o *outbound) send(frame []byte) {
	if !o.trySendDirect(frame) {
		o.sendViaProtoactor(&message{frame: frame})
	}
}

// sendRequest sends an RPC request unless its context is done.
func (o *outbound) sendRequest(m *message) {
	// The caller may already have retried on another node, so a canceled request must not be
	// executed later.
	if m.callerCtx.Err() != nil {
		return
	}
	if !o.trySendDirect(m.frame) {
		o.sendViaProtoactor(m)
	}
}

// trySendDirect writes a frame to the established stream. It returns false if no stream exists or
// earlier frames are still queued.
func (o *outbound) trySendDirect(frame []byte) bool {
	s := o.directStream()
	if s == nil {
		return false
	}

	o.last = nil
	o.peer.metrics.recordSent(o.class, len(frame))
	_ = s.send(o.batch.withFrame(frame)) // protoactor's reader also detects stream failure
	o.batch.withFrame(nil)
	return true
}

// dialPollInterval is the interval at which awaitConnection checks a dial's result.
const dialPollInterval = 2 * time.Millisecond

// awaitConnection dials if necessary, and waits until frames can be written directly or the attempt
// has failed, which takes at most dialTimeout. Protoactor would queue a whole window of messages in
// the meantime. Later frames must follow those, so under load none would ever be scheduled fairly
// again.
func (o *outbound) awaitConnection() {
	if o.directStream() != nil {
		return
	}

	window := &o.peer.windows[o.class]
	session := window.Session()
	o.last = &message{callerCtx: neverSent{}}
	o.transport.systems[o.class].Protoactor().Root.Send(o.pid, o.last)

	poll := time.NewTicker(dialPollInterval)
	defer poll.Stop()

	// A failed dial starts a new session.
	for o.directStream() == nil && window.Session() == session && o.transport.peer(o.peer.id) == o.peer {
		select {
		case <-poll.C:
		case <-o.transport.stopping:
			return
		}
	}
}

// neverSent cancels a message that only serves to make protoactor dial.
type neverSent struct{}

func (neverSent) Err() error { return context.Canceled }

// directStream returns the established stream, or nil if there is none or frames are queued in
// protoactor.
func (o *outbound) directStream() *clientStream {
	if o.last != nil && !o.last.encoded.Load() {
		return nil
	}
	return o.transport.conns[o.class].establishedStream(o.pid.Address)
}

// awaitSocket makes an outbound actor wait until the socket has accepted most of the earlier
// messages.
type awaitSocket struct{}

// emptyBatch is a protoactor batch without envelopes. It must not be modified.
var emptyBatch = &remote.RemoteMessage{
	MessageType: &remote.RemoteMessage_MessageBatch{MessageBatch: &remote.MessageBatch{}},
}

// awaitSocket writes an empty batch. gRPC accepts a message of any size as soon as the previous
// ones have almost left its queue, and has no other way to wait for that.
func (o *outbound) awaitSocket() {
	if s := o.transport.conns[o.class].establishedStream(o.pid.Address); s != nil {
		_ = s.send(emptyBatch) // protoactor's reader also detects stream failure
	}
}

// sendViaProtoactor queues a frame in protoactor's endpoint writer.
func (o *outbound) sendViaProtoactor(m *message) {
	o.peer.metrics.recordSent(o.class, len(m.frame))
	o.last = m
	o.transport.systems[o.class].Protoactor().Root.Send(o.pid, m)
}

// Type and target names shared by all frame batches. They must not be modified in place.
var (
	frameTypes   = []string{messageName}
	frameTargets = []string{frameActorName}
)

// singleFrameBatch is a reusable protoactor batch with one envelope. After SendMsg returns, gRPC
// references only the frame.
type singleFrameBatch struct {
	message  remote.RemoteMessage
	envelope remote.MessageEnvelope
}

func newSingleFrameBatch() *singleFrameBatch {
	s := &singleFrameBatch{}
	s.message.MessageType = &remote.RemoteMessage_MessageBatch{MessageBatch: &remote.MessageBatch{
		TypeNames: frameTypes, Targets: frameTargets, Envelopes: []*remote.MessageEnvelope{&s.envelope},
	}}
	return s
}

func (s *singleFrameBatch) withFrame(frame []byte) *remote.RemoteMessage {
	s.envelope.MessageData = frame
	return &s.message
}

// newFrame returns a frame header addressed to a node.
func (r *GRPCTransport) newFrame(kind frameKind, class trafficClass, to metadata.NodeID) *frame {
	return &frame{kind: kind, class: class, from: r.options.Self, to: to, incarnation: r.options.Incarnation}
}

// Send implements Transport.
func (r *GRPCTransport) Send(to metadata.NodeID, m RaftMessage) {
	p := r.peer(to)
	class := trafficClassOf(m.Message)
	size := estimateMessageBytes(m.Message)

	// gRPC would close the connection, and lose all data in flight.
	isOversized := size > maxFrameBytes
	if isOversized {
		r.log.Error("dropping oversized Raft message; replica cannot catch up", "raft_group", m.RaftGroup, "to", to,
			"type", m.Message.GetType().String(), "bytes", size, "limit", maxFrameBytes)
	}

	if p == nil || !p.up.Load() || isOversized {
		p.countDropped(class, 1)
		r.receiver.Unreachable(m.RaftGroup, storage.ReplicaID(m.Message.GetTo()))
		return
	}

	switch {
	case class == bulk:
		p.enqueueBulk(NewBulkMessage(m))
	case p.windows[control].tryAcquire(size):
		p.out[control].Send(m)
	default:
		p.countDropped(control, 1)
	}
}

// enqueueBulk charges m to the bulk window and passes it to the bulkScheduler.
func (p *peer) enqueueBulk(m BulkMessage) {
	if !p.windows[bulk].Charge(&m) {
		p.countDropped(bulk, 1)
		return
	}
	p.out[bulk].Send(m)
}

// countDropped counts messages that were not sent. p is nil if the peer is unknown.
func (p *peer) countDropped(class trafficClass, messages int) {
	if p != nil {
		p.metrics.classes[class].dropped.Add(uint64(messages))
	}
}

// Flush implements Transport. It is a no-op, because outbound actors flush after each mailbox
// batch.
func (r *GRPCTransport) Flush() {}

// maybePing pings a peer until its connection is up, and again if it may have restarted. Pings
// queue while disconnected, so only one is then sent per probeInterval.
func (r *GRPCTransport) maybePing(p *peer) {
	now := r.now()
	mayHaveRestarted := p.mustPing.Swap(false)
	switch connected := p.connected.Load(); {
	case connected && p.up.Load() && !mayHaveRestarted:
		return
	case !connected:
		if probed := p.lastProbe.Load(); probed != 0 && time.Duration(now-probed) < probeInterval {
			return
		}
		p.lastProbe.Store(now)
	}

	f := r.newFrame(framePing, control, p.id)
	f.session = r.bootID
	b := f.newBuffer(len(r.advertised.Control))
	p.out[control].Send(append(b, r.advertised.Control...))
}

// updatePeerState marks a connection up or down. On a change it resets the windows and notifies the
// Receiver.
func (r *GRPCTransport) updatePeerState(p *peer) {
	// A loss takes the peer down even if it has already responded again. Otherwise, a quick restart
	// would leave the windows charged, and RPCs would wait for responses from the previous process.
	redial := p.mustRedial.Swap(false)
	lost := p.lost.Swap(false)
	if lost || redial {
		p.confirmed.Store(false)
	}
	up := !lost && !redial && p.confirmed.Load()

	if p.up.Load() == up {
		return
	}

	// The peer counts as down during the reset, which would discard the messages sent just before
	// it.
	p.up.Store(false)
	p.windows[control].Reset()
	p.windows[bulk].Reset()
	p.up.Store(up)

	if up {
		r.in[bulk].repeatCredit(p) // Only this node's connection may have been lost, and credit with it.
	} else {
		r.calls.failCallsTo(p.id)
	}
	r.receiver.OnPeerStateChange(p.id, up)

	if redial {
		for class := range numClasses {
			r.disconnect(class, p.addressFor(class))
		}
	}
}
