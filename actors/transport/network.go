package transport

import (
	"context"
	"fmt"
	"maps"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors/transport/snapshotpb"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Network is an in-process network for testing users of Transport. Messages are encoded and
// delivered in order, and tests can inject partitions and latency. It has no flow control. It is
// safe for concurrent use.
type Network struct {
	mu        sync.Mutex
	nodes     map[metadata.NodeID]*memoryTransport
	byAddress map[string]metadata.NodeID // control addresses registered by any node
	cuts      map[route]bool
	delays    map[route]*delayQueue
}

// route is one direction between two nodes.
type route struct{ from, to metadata.NodeID }

// NewNetwork returns an empty network.
func NewNetwork() *Network {
	return &Network{
		nodes:     make(map[metadata.NodeID]*memoryTransport),
		byAddress: make(map[string]metadata.NodeID),
		cuts:      make(map[route]bool),
		delays:    make(map[route]*delayQueue),
	}
}

// NewTransport returns a transport for node self. Any previous transport for that node must be
// stopped before the new transport starts. fatal receives any panic of the Receiver.
func (n *Network) NewTransport(self metadata.NodeID, fatal func(error)) Transport {
	t := &memoryTransport{
		network:  n,
		self:     self,
		fatal:    fatal,
		window:   NewUnlimitedWindow(),
		peers:    make(map[metadata.NodeID]bool),
		wake:     make(chan struct{}, 1),
		stopping: make(chan struct{}),
	}
	t.calls.init()
	return t
}

// Cut drops all messages from one node to another. Both nodes immediately see the connection as
// down.
func (n *Network) Cut(from, to metadata.NodeID) { n.setCut(from, to, true) }

// Heal reverses a Cut.
func (n *Network) Heal(from, to metadata.NodeID) { n.setCut(from, to, false) }

// Isolate partitions node from all running nodes, in both directions.
func (n *Network) Isolate(node metadata.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()

	for other := range n.nodes {
		n.cuts[route{from: node, to: other}] = true
		n.cuts[route{from: other, to: node}] = true
	}
	n.updateConnectivityLocked()
}

// Rejoin removes all cuts to and from node, including cuts that involve stopped nodes.
func (n *Network) Rejoin(node metadata.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.cuts, func(w route, _ bool) bool { return w.from == node || w.to == node })
	n.updateConnectivityLocked()
}

func (n *Network) setCut(from, to metadata.NodeID, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts[route{from: from, to: to}] = on
	n.updateConnectivityLocked()
}

// updateConnectivityLocked notifies nodes of changed peer connections. The caller must hold n.mu.
func (n *Network) updateConnectivityLocked() {
	for _, t := range n.nodes {
		for peer, wasUp := range t.peers {
			isCut := n.cuts[route{from: t.self, to: peer}] || n.cuts[route{from: peer, to: t.self}]
			up := n.nodes[peer] != nil && !isCut
			if up == wasUp {
				continue
			}

			t.peers[peer] = up
			if !up {
				t.calls.failCallsTo(peer)
			}
			t.enqueueLocked(func() { t.receiver.OnPeerStateChange(peer, up) })
		}
	}
}

// routeMessage schedules deliver on the destination node. It returns false if the route is cut or
// the node is stopped.
func (n *Network) routeMessage(from, to metadata.NodeID, deliver func(*memoryTransport)) bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	w := route{from: from, to: to}
	target := n.nodes[to]
	if target == nil || n.cuts[w] {
		return false
	}

	n.deliverLocked(w, target, func() { deliver(target) })
	return true
}

// memoryTransport implements Transport on a Network.
type memoryTransport struct {
	network *Network
	self    metadata.NodeID
	calls   callTable
	fatal   func(error)
	window  *Window // shared by all peers

	receiver Receiver
	peers    map[metadata.NodeID]bool // connection state; guarded by network.mu
	queue    []func()                 // pending deliveries; guarded by network.mu

	wake     chan struct{} // signals that queue may be non-empty
	stopping chan struct{}
	done     sync.WaitGroup
}

var _ Transport = (*memoryTransport)(nil)

// enqueueLocked schedules f on the node's goroutine. The caller must hold network.mu.
func (t *memoryTransport) enqueueLocked(f func()) {
	t.queue = append(t.queue, f)
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// Start implements Transport.
func (t *memoryTransport) Start(r Receiver) error {
	t.network.mu.Lock()
	defer t.network.mu.Unlock()

	if t.network.nodes[t.self] != nil {
		return fmt.Errorf("transport: node %d is already running in this network; stop it first", t.self)
	}

	t.receiver = r
	t.network.nodes[t.self] = t
	t.done.Go(panics.Guard(componentName, t.fatal, t.run))
	t.network.updateConnectivityLocked()
	return nil
}

func (t *memoryTransport) run() {
	for {
		select {
		case <-t.wake:
		case <-t.stopping:
			return
		}

		t.network.mu.Lock()
		queue := t.queue
		t.queue = nil
		t.network.mu.Unlock()

		for _, f := range queue {
			f()
		}
	}
}

// Addresses implements Transport.
func (t *memoryTransport) Addresses() (listen, advertised Address) { return listen, advertised }

// SetPeer implements Transport. The network finds nodes by their id.
func (t *memoryTransport) SetPeer(n metadata.NodeID, a Address) {
	t.network.mu.Lock()
	defer t.network.mu.Unlock()

	t.network.byAddress[a.Control] = n
	if _, known := t.peers[n]; !known {
		t.peers[n] = false
		t.network.updateConnectivityLocked()
	}
}

// RemovePeer implements Transport.
func (t *memoryTransport) RemovePeer(n metadata.NodeID) {
	t.network.mu.Lock()
	defer t.network.mu.Unlock()

	if t.peers[n] {
		t.calls.failCallsTo(n)
		t.enqueueLocked(func() { t.receiver.OnPeerStateChange(n, false) })
	}
	delete(t.peers, n)
}

// Window implements Transport.
func (t *memoryTransport) Window(metadata.NodeID) *Window { return t.window }

// Send implements Transport.
func (t *memoryTransport) Send(to metadata.NodeID, m RaftMessage) {
	b, err := appendRaft(nil, m)
	if err != nil {
		panic(err)
	}

	sent := t.Up(to) && t.network.routeMessage(t.self, to, func(other *memoryTransport) {
		messages, err := parseRaft(nil, b)
		if err != nil {
			panic(err)
		}
		other.receiver.HandleRaft(t.self, messages)
	})
	if !sent {
		t.receiver.Unreachable(m.RaftGroup, storage.ReplicaID(m.Message.GetTo()))
	}
}

// Stats implements Transport. No statistics are collected.
func (t *memoryTransport) Stats() []PeerStats { return nil }

// RejectedConnections implements Transport. In-memory peers are not authenticated.
func (t *memoryTransport) RejectedConnections() uint64 { return 0 }

// SendHeartbeats implements Transport.
func (t *memoryTransport) SendHeartbeats(to metadata.NodeID, heartbeats []RaftMessage) {
	for _, m := range heartbeats {
		t.Send(to, m)
	}
}

// Flush implements Transport.
func (t *memoryTransport) Flush() {}

// Call implements Transport.
func (t *memoryTransport) Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error) {
	id, ch, err := t.calls.registerCall(to)
	if err != nil {
		return nil, err
	}
	defer t.calls.removeCall(id)

	if !t.Up(to) { // Check after registering, so that either this check or failCallsTo detects a disconnect.
		return nil, errUnreachable(to)
	}

	t.sendRequest(to, id, kind, body)
	return awaitResponse(ctx, to, kind, ch)
}

func (t *memoryTransport) sendRequest(to metadata.NodeID, id uint64, kind string, body []byte) {
	request := append([]byte(nil), body...)
	t.network.routeMessage(t.self, to, func(other *memoryTransport) {
		other.receiver.HandleRPC(t.self, kind, request, func(body []byte, err error) {
			b := appendResponse(nil, id, body, err)
			t.network.routeMessage(to, t.self, func(caller *memoryTransport) { _ = caller.calls.handleResponse(to, b) })
		})
	})
}

// CallAddress implements Transport.
func (t *memoryTransport) CallAddress(ctx context.Context, address, kind string, body []byte) ([]byte, error) {
	t.network.mu.Lock()
	to, known := t.network.byAddress[address]
	t.network.mu.Unlock()

	id, ch, err := t.calls.registerCall(anyNode)
	if err != nil {
		return nil, err
	}
	defer t.calls.removeCall(id)

	if known {
		t.sendRequest(to, id, kind, body)
	}
	return awaitResponse(ctx, anyNode, kind, ch)
}

// Notify implements Transport.
func (t *memoryTransport) Notify(to metadata.NodeID, kind string, body []byte) {
	b := append([]byte(nil), body...)
	t.deliver(to, func(r Receiver) { r.HandleNotification(t.self, kind, b) })
}

// RequestChunks implements Transport.
func (t *memoryTransport) RequestChunks(to metadata.NodeID, request *raft.ChunkRequest) {
	m := snapshotpb.NewChunkRequest(request)
	t.deliver(to, func(r Receiver) { r.HandleChunkRequest(t.self, m.ToRaft()) })
}

// SendChunk implements Transport. Like the simulator, it converts the chunk to its protobuf message
// and back, so that the conversion and validation also run without remoting.
func (t *memoryTransport) SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool {
	received, err := proto.CloneOf(snapshotpb.NewChunk(chunk)).ToRaft()
	if err != nil {
		panic(err)
	}
	return t.deliver(to, func(r Receiver) { r.HandleChunk(t.self, received) })
}

// deliver schedules f on the peer's goroutine. It returns false if the peer is unreachable.
func (t *memoryTransport) deliver(to metadata.NodeID, f func(Receiver)) bool {
	return t.Up(to) && t.network.routeMessage(t.self, to, func(other *memoryTransport) { f(other.receiver) })
}

// Up implements Transport.
func (t *memoryTransport) Up(n metadata.NodeID) bool {
	t.network.mu.Lock()
	defer t.network.mu.Unlock()
	return t.peers[n]
}

// FailCalls implements Transport.
func (t *memoryTransport) FailCalls(n metadata.NodeID) { t.calls.failCallsTo(n) }

// Reconnect implements Transport. It has no effect, because in-memory connections cannot stall.
func (t *memoryTransport) Reconnect(metadata.NodeID) {}

// Stop implements Transport.
func (t *memoryTransport) Stop() {
	t.network.mu.Lock()
	running := t.network.nodes[t.self] == t
	if running {
		delete(t.network.nodes, t.self)
		t.network.updateConnectivityLocked()
	}
	t.network.mu.Unlock()

	t.calls.close()
	if running {
		close(t.stopping)
		t.done.Wait()
	}
}
