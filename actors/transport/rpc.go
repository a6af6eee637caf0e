package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// maxRPCBytes is the maximum size of an RPC request or response.
const maxRPCBytes = 16 << 20

// ErrStopped is returned for RPCs interrupted by transport shutdown.
var ErrStopped = errors.New("transport: shutting down")

// callTable tracks outgoing RPCs that await a response.
type callTable struct {
	mu      sync.Mutex
	lastID  uint64
	pending map[uint64]pendingCall
	closed  bool
}

// pendingCall is an in-flight RPC.
type pendingCall struct {
	to     metadata.NodeID
	result chan callResult // capacity 1
}

type callResult struct {
	body []byte
	err  error
}

func (t *callTable) init() { t.pending = make(map[uint64]pendingCall) }

// registerCall allocates an RPC ID and its result channel. It returns ErrStopped after shutdown.
func (t *callTable) registerCall(to metadata.NodeID) (uint64, chan callResult, error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.closed {
		return 0, nil, ErrStopped
	}

	t.lastID++
	ch := make(chan callResult, 1)
	t.pending[t.lastID] = pendingCall{to: to, result: ch}
	return t.lastID, ch, nil
}

func (t *callTable) removeCall(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.pending, id)
}

// handleResponse completes the RPC identified by response body b. It ignores unknown IDs and
// responses from the wrong node.
func (t *callTable) handleResponse(from metadata.NodeID, b []byte) error {
	if len(b) < 9 {
		return errFrame
	}

	got := callResult{body: b[9:]}
	if b[8] != 0 {
		got = callResult{err: &RemoteError{Text: string(b[9:])}}
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	id := binary.BigEndian.Uint64(b)
	if call, ok := t.pending[id]; ok && (call.to == from || call.to == anyNode) {
		delete(t.pending, id)
		call.result <- got
	}
	return nil
}

// failCallsTo fails all pending RPCs to a disconnected node.
func (t *callTable) failCallsTo(to metadata.NodeID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, call := range t.pending {
		if call.to == to {
			delete(t.pending, id)
			call.result <- callResult{
				err: fmt.Errorf(
					"transport: connection to node %d lost before it responded; the request may have been executed",
					to),
			}
		}
	}
}

func (t *callTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.closed = true
	for id, call := range t.pending {
		delete(t.pending, id)
		call.result <- callResult{err: ErrStopped}
	}
}

// Call implements Transport.
func (r *GRPCTransport) Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error) {
	p := r.peer(to)
	if p == nil {
		return nil, fmt.Errorf("transport: unknown node %d", to)
	}

	begin := latency.Now()
	response, err := r.callPeer(ctx, p, kind, body)
	p.metrics.recordRPC(kind, begin, err)
	return response, err
}

func (r *GRPCTransport) callPeer(ctx context.Context, p *peer, kind string, body []byte) ([]byte, error) {
	to := p.id
	if len(body) > maxRPCBytes {
		return nil, fmt.Errorf("transport: RPC request of %d bytes exceeds the maximum of %d", len(body), maxRPCBytes)
	}

	id, ch, err := r.calls.registerCall(to)
	if err != nil {
		return nil, err
	}
	defer r.calls.removeCall(id)

	// Check after registering, so that either this check or failCallsTo detects a disconnect.
	if !p.up.Load() {
		return nil, errUnreachable(to)
	}

	b := r.encodeRequest(to, id, kind, body)
	p.out[control].Send(&message{frame: b, callerCtx: ctx})
	return awaitResponse(ctx, to, kind, ch)
}

// encodeRequest returns the frame of an RPC request whose response is sent to this node.
func (r *GRPCTransport) encodeRequest(to metadata.NodeID, id uint64, kind string, body []byte) []byte {
	request := rpcRequest{id: id, kind: kind, replyAddress: r.advertised.Control, body: body}
	b := r.newFrame(frameRequest, control, to).newBuffer(len(body) + 64)
	return request.appendTo(b)
}

// anyNode is the destination of an RPC to an address with an unknown node ID.
const anyNode metadata.NodeID = -1

// CallAddress implements Transport.
func (r *GRPCTransport) CallAddress(ctx context.Context, address, kind string, body []byte) ([]byte, error) {
	if len(body) > maxRPCBytes {
		return nil, fmt.Errorf("transport: RPC request of %d bytes exceeds the maximum of %d", len(body), maxRPCBytes)
	}

	id, ch, err := r.calls.registerCall(anyNode)
	if err != nil {
		return nil, err
	}
	defer r.calls.removeCall(id)

	b := r.encodeRequest(anyNode, id, kind, body)
	r.sendTo(address, &message{frame: b, callerCtx: ctx})

	select {
	case got := <-ch:
		return got.body, got.err
	case <-ctx.Done():
		if r.conns[control].establishedStream(address) == nil {
			r.disconnect(control, address) // otherwise protoactor dials indefinitely
		}
		return nil, fmt.Errorf("transport: no response to RPC %q from %s: %w", kind, address, ctx.Err())
	}
}

func errUnreachable(to metadata.NodeID) error {
	return fmt.Errorf("transport: node %d is unreachable; retry after it reconnects", to)
}

func awaitResponse(ctx context.Context, to metadata.NodeID, kind string, ch chan callResult) ([]byte, error) {
	select {
	case got := <-ch:
		return got.body, got.err
	case <-ctx.Done():
		return nil, fmt.Errorf("transport: node %d did not respond to RPC %q: %w", to, kind, ctx.Err())
	}
}

// appendResponse appends an encoded RPC response to b.
func appendResponse(b []byte, id uint64, body []byte, err error) []byte {
	b = binary.BigEndian.AppendUint64(b, id)
	if err != nil {
		return append(append(b, 1), err.Error()...)
	}
	return append(append(b, 0), body...)
}

// handleRequest passes an incoming RPC to the Receiver and sends its response.
func (r *GRPCTransport) handleRequest(f frame) error {
	q, err := parseRequest(f.body)
	if err != nil {
		return err
	}

	r.receiver.HandleRPC(f.from, q.kind, q.body, func(body []byte, err error) {
		b := r.newFrame(frameResponse, control, f.from).newBuffer(len(body) + 64)
		r.sendReply(q.replyAddress, appendResponse(b, q.id, body, err))
	})
	return nil
}
