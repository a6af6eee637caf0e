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
	l := &memoryTransport{
		network: n, self: self, fatal: fatal,
		peers: make(map[metadata.NodeID]bool),
		wake:  make(chan struct{}, 1), stopping: make(chan struct{}),
	}
	l.calls.init()
	return l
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
		n.cuts[route{node, other}], n.cuts[route{other, node}] = true, true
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
	n.cuts[route{from, to}] = on
	n.updateConnectivityLocked()
}

// updateConnectivityLocked notifies nodes of changed peer connections. The caller must hold n.mu.
func (n *Network) updateConnectivityLocked() {
	for _, l := range n.nodes {
		for peer, wasUp := range l.peers {
			up := n.nodes[peer] != nil && !n.cuts[route{l.self, peer}] && !n.cuts[route{peer, l.self}]
			if up == wasUp {
				continue
			}
			l.peers[peer] = up
			if !up {
				l.calls.failCallsTo(peer)
			}
			l.enqueueLocked(func() { l.receiver.OnPeerStateChange(peer, up) })
		}
	}
}

// routeMessage schedules deliver on the destination node. It returns false if the route is cut or
// the node is stopped.
func (n *Network) routeMessage(from, to metadata.NodeID, deliver func(*memoryTransport)) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.nodes[to]
	if l == nil || n.cuts[route{from, to}] {
		return false
	}
	n.deliverLocked(route{from, to}, l, func() { deliver(l) })
	return true
}

// memoryTransport implements Transport on a Network.
type memoryTransport struct {
	network *Network
	self    metadata.NodeID
	calls   callTable
	fatal   func(error)

	receiver Receiver
	peers    map[metadata.NodeID]bool // connection state; guarded by network.mu
	queue    []func()                 // pending deliveries; guarded by network.mu

	wake     chan struct{} // signals that queue may be non-empty
	stopping chan struct{}
	done     sync.WaitGroup
}

var _ Transport = (*memoryTransport)(nil)

// enqueueLocked schedules f on the node's goroutine. The caller must hold network.mu.
func (l *memoryTransport) enqueueLocked(f func()) {
	l.queue = append(l.queue, f)
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Start implements Transport.
func (l *memoryTransport) Start(r Receiver) error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.nodes[l.self] != nil {
		return fmt.Errorf("transport: node %d is already running in this network; stop it first", l.self)
	}
	l.receiver = r
	l.network.nodes[l.self] = l
	l.done.Go(panics.Guard(componentName, l.fatal, l.run))
	l.network.updateConnectivityLocked()
	return nil
}

func (l *memoryTransport) run() {
	for {
		select {
		case <-l.wake:
		case <-l.stopping:
			return
		}
		l.network.mu.Lock()
		queue := l.queue
		l.queue = nil
		l.network.mu.Unlock()
		for _, f := range queue {
			f()
		}
	}
}

// Addresses implements Transport.
func (l *memoryTransport) Addresses() (listen, advertised Address) { return listen, advertised }

// SetPeer implements Transport. The network finds nodes by their id.
func (l *memoryTransport) SetPeer(n metadata.NodeID, a Address) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	l.network.byAddress[a.Control] = n
	if _, known := l.peers[n]; !known {
		l.peers[n] = false
		l.network.updateConnectivityLocked()
	}
}

// RemovePeer implements Transport.
func (l *memoryTransport) RemovePeer(n metadata.NodeID) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.peers[n] {
		l.calls.failCallsTo(n)
		l.enqueueLocked(func() { l.receiver.OnPeerStateChange(n, false) })
	}
	delete(l.peers, n)
}

// Send implements Transport.
func (l *memoryTransport) Send(to metadata.NodeID, m RaftMessage) {
	b, err := appendRaft(nil, m)
	if err != nil {
		panic(err)
	}
	sent := l.Up(to) && l.network.routeMessage(l.self, to, func(other *memoryTransport) {
		messages, err := parseRaft(nil, b)
		if err != nil {
			panic(err)
		}
		other.receiver.HandleRaft(l.self, messages)
	})
	if !sent {
		l.receiver.Unreachable(m.RaftGroup, storage.ReplicaID(m.Message.GetTo()))
	}
}

// Stats implements Transport. No statistics are collected.
func (l *memoryTransport) Stats() []PeerStats { return nil }

// RejectedConnections implements Transport. In-memory peers are not authenticated.
func (l *memoryTransport) RejectedConnections() uint64 { return 0 }

// SendHeartbeats implements Transport.
func (l *memoryTransport) SendHeartbeats(to metadata.NodeID, heartbeats []RaftMessage) {
	for _, m := range heartbeats {
		l.Send(to, m)
	}
}

// Flush implements Transport.
func (l *memoryTransport) Flush() {}

// Call implements Transport.
func (l *memoryTransport) Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error) {
	id, ch, err := l.calls.registerCall(to)
	if err != nil {
		return nil, err
	}
	defer l.calls.removeCall(id)
	if !l.Up(to) { // Check after registering, so that either this check or failCallsTo detects a disconnect.
		return nil, errUnreachable(to)
	}
	l.sendRequest(to, id, kind, body)
	return awaitResponse(ctx, to, kind, ch)
}

func (l *memoryTransport) sendRequest(to metadata.NodeID, id uint64, kind string, body []byte) {
	request := append([]byte(nil), body...)
	l.network.routeMessage(l.self, to, func(other *memoryTransport) {
		other.receiver.HandleRPC(l.self, kind, request, func(body []byte, err error) {
			b := appendResponse(nil, id, body, err)
			l.network.routeMessage(to, l.self, func(caller *memoryTransport) { _ = caller.calls.handleResponse(to, b) })
		})
	})
}

// CallAddress implements Transport.
func (l *memoryTransport) CallAddress(ctx context.Context, address, kind string, body []byte) ([]byte, error) {
	l.network.mu.Lock()
	to, known := l.network.byAddress[address]
	l.network.mu.Unlock()
	id, ch, err := l.calls.registerCall(anyNode)
	if err != nil {
		return nil, err
	}
	defer l.calls.removeCall(id)
	if known {
		l.sendRequest(to, id, kind, body)
	}
	return awaitResponse(ctx, anyNode, kind, ch)
}

// Notify implements Transport.
func (l *memoryTransport) Notify(to metadata.NodeID, kind string, body []byte) {
	b := append([]byte(nil), body...)
	l.deliver(to, func(r Receiver) { r.HandleNotification(l.self, kind, b) })
}

// RequestChunks implements Transport.
func (l *memoryTransport) RequestChunks(to metadata.NodeID, request *raft.ChunkRequest) {
	m := snapshotpb.NewChunkRequest(request)
	l.deliver(to, func(r Receiver) { r.HandleChunkRequest(l.self, m.ToRaft()) })
}

// SendChunk implements Transport.
func (l *memoryTransport) SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool {
	received, err := proto.CloneOf(snapshotpb.NewChunk(chunk)).ToRaft()
	if err != nil {
		panic(err)
	}
	return l.deliver(to, func(r Receiver) { r.HandleChunk(l.self, received) })
}

// deliver schedules f on the peer's goroutine. It returns false if the peer is unreachable.
func (l *memoryTransport) deliver(to metadata.NodeID, f func(Receiver)) bool {
	return l.Up(to) && l.network.routeMessage(l.self, to, func(other *memoryTransport) { f(other.receiver) })
}

// Up implements Transport.
func (l *memoryTransport) Up(n metadata.NodeID) bool {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	return l.peers[n]
}

// Stop implements Transport.
func (l *memoryTransport) Stop() {
	l.network.mu.Lock()
	running := l.network.nodes[l.self] == l
	if running {
		delete(l.network.nodes, l.self)
		l.network.updateConnectivityLocked()
	}
	l.network.mu.Unlock()
	l.calls.close()
	if running {
		close(l.stopping)
		l.done.Wait()
	}
}
