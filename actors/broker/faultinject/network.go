package faultinject

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// SetBlockedPeers replaces the set of peers to which the node cannot send. Their connections
// immediately appear down. Incoming traffic is unaffected, so a full network partition requires
// blocking on both sides. Call it without arguments to unblock all peers.
func (f *Faults) SetBlockedPeers(peers ...metadata.NodeID) { f.blocklist.setPeers(slices.Clone(peers)) }

// peerBlocklist is the set of peers that a node cannot reach. The zero value is empty.
type peerBlocklist struct {
	peers atomic.Pointer[[]metadata.NodeID]

	notifyMu  sync.Mutex         // orders connection state notifications
	transport *blockingTransport // nil unless running; guarded by notifyMu
}

func (b *peerBlocklist) blockedPeers() []metadata.NodeID {
	if peers := b.peers.Load(); peers != nil {
		return *peers
	}
	return nil
}

func (b *peerBlocklist) isBlocked(peer metadata.NodeID) bool {
	return slices.Contains(b.blockedPeers(), peer)
}

// setPeers replaces the blocked peers and notifies the node of the resulting connection state
// changes.
func (b *peerBlocklist) setPeers(peers []metadata.NodeID) {
	b.notifyMu.Lock()
	defer b.notifyMu.Unlock()

	before := b.blockedPeers()
	b.peers.Store(&peers)
	if b.transport == nil {
		return
	}

	// A peer whose real connection is down appears down whether or not it is blocked.
	for _, peer := range slices.Concat(before, peers) {
		wasBlocked := slices.Contains(before, peer)
		if wasBlocked != b.isBlocked(peer) && b.transport.Transport.Up(peer) {
			b.transport.receiver.OnPeerStateChange(peer, wasBlocked)
		}
	}
}

// setTransport records the running transport, or nil after it stops.
func (b *peerBlocklist) setTransport(l *blockingTransport) {
	b.notifyMu.Lock()
	defer b.notifyMu.Unlock()
	b.transport = l
}

// wrapTransport returns a transport factory that applies the blocklist.
func (b *peerBlocklist) wrapTransport(
	open func(transport.Options) (transport.Transport, error),
) func(transport.Options) (transport.Transport, error) {
	return func(o transport.Options) (transport.Transport, error) {
		inner, err := open(o)
		if err != nil {
			return nil, err
		}
		return &blockingTransport{Transport: inner, blocklist: b}, nil
	}
}

// blockingTransport treats blocked peers as disconnected. The underlying connections stay open.
type blockingTransport struct {
	transport.Transport
	blocklist     *peerBlocklist
	receiver      transport.Receiver
	peerByAddress sync.Map // control address to metadata.NodeID
}

// Start implements transport.Transport.
func (t *blockingTransport) Start(r transport.Receiver) error {
	t.receiver = r
	t.blocklist.setTransport(t)
	return t.Transport.Start(filteringReceiver{Receiver: r, blocklist: t.blocklist})
}

// Stop implements transport.Transport.
func (t *blockingTransport) Stop() {
	t.blocklist.setTransport(nil)
	t.Transport.Stop()
}

// SetPeer implements transport.Transport.
func (t *blockingTransport) SetPeer(n metadata.NodeID, a transport.Address) {
	t.peerByAddress.Store(a.Control, n)
	t.Transport.SetPeer(n, a)
}

// Up implements transport.Transport.
func (t *blockingTransport) Up(n metadata.NodeID) bool {
	return !t.blocklist.isBlocked(n) && t.Transport.Up(n)
}

// Stats implements transport.Transport.
func (t *blockingTransport) Stats() []transport.PeerStats {
	all := t.Transport.Stats()
	for i := range all {
		all[i].Up = all[i].Up && !t.blocklist.isBlocked(all[i].Peer)
	}
	return all
}

// Send implements transport.Transport.
func (t *blockingTransport) Send(to metadata.NodeID, m transport.RaftMessage) {
	if t.blocklist.isBlocked(to) {
		t.reportUnreachable(m)
		return
	}
	t.Transport.Send(to, m)
}

// SendHeartbeats implements transport.Transport.
func (t *blockingTransport) SendHeartbeats(to metadata.NodeID, heartbeats []transport.RaftMessage) {
	if t.blocklist.isBlocked(to) {
		t.reportUnreachable(heartbeats...)
		return
	}
	t.Transport.SendHeartbeats(to, heartbeats)
}

func (t *blockingTransport) reportUnreachable(all ...transport.RaftMessage) {
	for _, m := range all {
		t.receiver.Unreachable(m.RaftGroup, storage.ReplicaID(m.Message.GetTo()))
	}
}

// Notify implements transport.Transport.
func (t *blockingTransport) Notify(to metadata.NodeID, kind string, body []byte) {
	if !t.blocklist.isBlocked(to) {
		t.Transport.Notify(to, kind, body)
	}
}

// RequestChunks implements transport.Transport.
func (t *blockingTransport) RequestChunks(to metadata.NodeID, request *raft.ChunkRequest) {
	if !t.blocklist.isBlocked(to) {
		t.Transport.RequestChunks(to, request)
	}
}

// SendChunk implements transport.Transport.
func (t *blockingTransport) SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool {
	return !t.blocklist.isBlocked(to) && t.Transport.SendChunk(to, chunk)
}

// Call implements transport.Transport.
func (t *blockingTransport) Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error) {
	if t.blocklist.isBlocked(to) {
		return nil, blockedPeerError(to)
	}
	return t.Transport.Call(ctx, to, kind, body)
}

// CallAddress implements transport.Transport.
func (t *blockingTransport) CallAddress(ctx context.Context, address, kind string, body []byte) ([]byte, error) {
	if to, known := t.peerByAddress.Load(address); known && t.blocklist.isBlocked(to.(metadata.NodeID)) {
		return nil, blockedPeerError(to.(metadata.NodeID))
	}
	return t.Transport.CallAddress(ctx, address, kind, body)
}

func blockedPeerError(to metadata.NodeID) error {
	return fmt.Errorf("faultinject: node %d is unreachable because of an injected network partition", to)
}

// filteringReceiver suppresses connection-up notifications for blocked peers.
type filteringReceiver struct {
	transport.Receiver
	blocklist *peerBlocklist
}

// OnPeerStateChange implements transport.Receiver.
func (r filteringReceiver) OnPeerStateChange(peer metadata.NodeID, up bool) {
	r.blocklist.notifyMu.Lock()
	defer r.blocklist.notifyMu.Unlock()
	if !up || !r.blocklist.isBlocked(peer) {
		r.Receiver.OnPeerStateChange(peer, up)
	}
}
