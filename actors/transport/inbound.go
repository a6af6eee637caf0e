package transport

import (
	"encoding/binary"
	"sync"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/panics"
)

// inbound handles the incoming frames of one traffic class directly on each stream's goroutine,
// because a handoff would cost more than processing most frames. It is also an actor, which
// receives the node's RPCs to itself.
type inbound struct {
	transport     *GRPCTransport
	class         trafficClass
	snapshotActor actors.Address // set before the listener starts

	mu   sync.Mutex
	from map[metadata.NodeID]*receiveState // current and former peers
}

// receiveState serializes delivery for one peer and traffic class. A peer's streams can overlap
// during a reconnect.
type receiveState struct {
	mu       sync.Mutex
	window   *receiveWindow   // nil until the first frame from a known peer
	messages []RaftMessage    // empty slice reused between frames
	traces   []raftGroupTrace // for the next Raft frame
}

// receiveStateFor returns the receive state for node n. New state is retained only for known peers.
func (i *inbound) receiveStateFor(n metadata.NodeID, p *peer) *receiveState {
	i.mu.Lock()
	defer i.mu.Unlock()

	state := i.from[n]
	if state == nil {
		state = &receiveState{}
		if p != nil {
			i.from[n] = state
		}
	}
	return state
}

// HandleBatch implements actors.Actor.
func (i *inbound) HandleBatch(messages []any) {
	for _, m := range messages {
		if v, ok := m.(*message); ok {
			i.receiveFrame(v.frame)
		}
	}
}

// Stopped implements actors.Actor.
func (i *inbound) Stopped() {}

// receiveFrame handles a received frame.
func (i *inbound) receiveFrame(frame []byte) {
	defer panics.Recover(componentName, i.transport.options.Fatal)
	if err := i.dispatchFrame(frame); err != nil {
		i.transport.log.Warn("dropped invalid peer frame", "error", err, "bytes", len(frame))
	}
}

// dispatchFrame parses a frame and handles it according to its kind.
func (i *inbound) dispatchFrame(b []byte) error {
	f, err := parseFrame(b)
	if err != nil {
		return err
	}

	r := i.transport
	if f.kind == framePing {
		r.options.Callers.recordPing(f)
	}
	isForAnyNode := f.to == anyNode && f.kind == frameRequest // see CallAddress
	if f.to != r.options.Self && !isForAnyNode {
		return nil // addressed to a previous owner of this address
	}

	p := r.peer(f.from)
	if r.isFromIncompatiblePeer(&f) {
		r.rejectIncompatible(p, f)
		return nil
	}
	if r.isPongOfOtherCopy(p, &f) {
		p.observeRejectedPong()
		return nil
	}
	if p != nil {
		if f.class == control {
			if changed := p.observeControlFrame(f); changed {
				r.wakeMonitor()
			}
		}
		p.metrics.recordReceived(f.class, len(b))
	}

	switch f.kind {
	case framePing:
		r.sendPong(f)
	case framePong:
		// observeControlFrame has handled it.
	case frameRequest:
		return r.handleRequest(f)
	case frameResponse:
		return r.calls.handleResponse(f.from, f.body)
	case frameCredit:
		return handleCredit(p, f)
	case frameTraces, frameRaft, frameNotification:
		return i.handleOrderedFrame(p, f)
	default:
		// A newer build may send a kind that its peers can do without.
	}
	return nil
}

// handleOrderedFrame handles the frame kinds that require serial delivery.
func (i *inbound) handleOrderedFrame(p *peer, f frame) error {
	state := i.receiveStateFor(f.from, p)
	state.mu.Lock()
	defer state.mu.Unlock()

	switch f.kind {
	case frameTraces:
		return state.handleTraceFrame(f)
	case frameRaft:
		return i.handleRaftFrame(p, state, f)
	}
	return i.handleNotification(p, state, f)
}

// handleRaftFrame decodes Raft messages and delivers them to the Receiver.
func (i *inbound) handleRaftFrame(p *peer, state *receiveState, f frame) error {
	messages, err := parseRaft(state.messages[:0], f.body)
	if err != nil {
		return err
	}
	defer state.recycleMessages(messages)

	state.attachTraces(messages)
	n := 0
	for _, m := range messages {
		n += estimateMessageBytes(m.Message)
	}
	i.deliverAndCredit(p, state, f, n, func() { i.transport.receiver.HandleRaft(f.from, messages) })
	return nil
}

// maxReusedMessages is the maximum capacity of a slice reused between frames.
const maxReusedMessages = 4096

// recycleMessages clears the delivered messages and saves the slice for reuse.
func (s *receiveState) recycleMessages(messages []RaftMessage) {
	clear(messages)
	if cap(messages) > maxReusedMessages {
		messages = nil
	}
	s.messages = messages
}

// handleNotification delivers a one-way message.
func (i *inbound) handleNotification(p *peer, state *receiveState, f frame) error {
	kind, body, err := shortString(f.body)
	if err != nil {
		return err
	}

	size := notification{kind: kind, body: body}.windowBytes()
	i.deliverAndCredit(p, state, f, size, func() {
		i.transport.receiver.HandleNotification(f.from, kind, body)
	})
	return nil
}

// deliverAndCredit calls deliver and grants n bytes of flow control credit. It drops frames from an
// old session, whose contents were already resent or abandoned.
func (i *inbound) deliverAndCredit(p *peer, state *receiveState, f frame, n int, deliver func()) {
	// An unknown sender has no outbound actor that could return credit. See bootIDFor for the
	// recovery of its window.
	if p == nil {
		deliver()
		return
	}

	if state.window == nil {
		state.window = &receiveWindow{session: f.session}
	}
	if !state.window.acceptSession(f.session) {
		return
	}

	deliver()
	if state.window.addReceived(n) {
		i.sendCredit(p, state.window)
	}
}

// sendCredit reports a receive window's state to its sender. The caller must hold the mutex of
// the window's receiveState.
func (i *inbound) sendCredit(p *peer, w *receiveWindow) {
	w.busy = i.class == bulk && i.transport.options.IsBusy()
	if w.busy && !p.isPaused.Swap(true) {
		i.transport.wakeMonitor()
	}

	var busy byte
	if w.busy {
		busy = 1
	}

	// The frame's class identifies the window. The frame itself always uses the control connection,
	// so that credit does not wait behind bulk data in the opposite direction.
	credit := i.transport.newFrame(frameCredit, i.class, p.id)
	credit.session = w.session
	b := credit.newBuffer(creditBodyBytes)
	b = binary.BigEndian.AppendUint64(b, w.session)
	b = binary.BigEndian.AppendUint64(b, uint64(w.received))
	p.out[control].Send(append(b, busy))
}

// repeatCredit sends the current credit to a peer again. A paused sender sends nothing that would
// trigger credit, so it depends on this call to resume, and also if its last credit frame was lost.
func (i *inbound) repeatCredit(p *peer) {
	state := i.receiveStateFor(p.id, p)
	state.mu.Lock()
	defer state.mu.Unlock()

	if state.window != nil {
		i.sendCredit(p, state.window)
		p.isPaused.Store(state.window.busy)
	}
}

// creditBodyBytes is the size of the known fields of a credit frame: the session, the received
// bytes and the busy flag.
const creditBodyBytes = 17

func handleCredit(p *peer, f frame) error {
	if len(f.body) < creditBodyBytes {
		return errFrame
	}

	if p != nil {
		p.windows[f.class].ApplyCredit(Credit{
			Session:  binary.BigEndian.Uint64(f.body),
			Received: int64(binary.BigEndian.Uint64(f.body[8:])),
			Busy:     f.body[16] != 0,
		})
	}
	return nil
}

// sendPong responds to a ping. Only one pong is queued for an unreachable sender, which continues
// to ping.
func (r *GRPCTransport) sendPong(ping frame) {
	address := ping.replyAddress()
	if !r.conns[control].reservePong(address) {
		return
	}

	f := r.newFrame(framePong, control, ping.from)
	f.session = r.bootIDFor(ping.from)
	r.sendReply(address, r.appendRestores(LocalVersion(r.options.Build).appendTo(f.newBuffer(0))))
}

// nonPeerBootIDBit is the only bit in which the two results of bootIDFor differ.
const nonPeerBootIDBit = 2

// bootIDFor returns the boot ID to report to node n. A node that is not a known peer receives no
// credit, so its send windows fill. It is given a different ID, so that it detects a restart and
// resets its windows once it becomes a peer.
func (r *GRPCTransport) bootIDFor(n metadata.NodeID) uint64 {
	if r.peer(n) == nil {
		return r.bootID ^ nonPeerBootIDBit // never 0, because boot IDs are odd
	}
	return r.bootID
}

// sendReply sends a control frame to address, which need not belong to a known peer.
func (r *GRPCTransport) sendReply(address string, frame []byte) {
	r.sendTo(address, &message{frame: frame})
}

func (r *GRPCTransport) sendTo(address string, m *message) {
	if p := r.peerAt(control, address); p != nil {
		p.metrics.recordSent(control, len(m.frame))
	}
	r.systems[control].Protoactor().Root.Send(actor.NewPID(address, frameActorName), m)
}
