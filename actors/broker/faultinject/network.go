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

func (c *peerBlocklist) blockedPeers() []metadata.NodeID {
	if peers := c.peers.Load(); peers != nil {
		return *peers
	}
	return nil
}

func (c *peerBlocklist) isBlocked(peer metadata.NodeID) bool {
	return slices.Contains(c.blockedPeers(), peer)
}

// setPeers replaces the blocked peers and notifies the node of the resulting connection state
// changes.
func (c *peerBlocklist) setPeers(peers []metadata.NodeID) {
	c.notifyMu.Lock()
	defer c.notifyMu.Unlock()
	before := c.blockedPeers()
	c.peers.Store(&peers)
	for _, peer := range slices.Concat(before, peers) {
		if wasBlocked := slices.Contains(before, peer); wasBlocked != c.isBlocked(peer) && c.transport != nil &&
			c.transport.Transport.Up(peer) {
			c.transport.receiver.OnPeerStateChange(peer, wasBlocked)
		}
	}
}

// setTransport records the running transport, or nil after it stops.
func (c *peerBlocklist) setTransport(l *blockingTransport) {
	c.notifyMu.Lock()
	defer c.notifyMu.Unlock()
	c.transport = l
}

// wrapTransport returns a transport factory that applies the blocklist.
func (c *peerBlocklist) wrapTransport(
	open func(transport.Options) (transport.Transport, error),
) func(transport.Options) (transport.Transport, error) {
	return func(o transport.Options) (transport.Transport, error) {
		inner, err := open(o)
		if err != nil {
			return nil, err
		}
		return &blockingTransport{Transport: inner, blocklist: c}, nil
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
func (l *blockingTransport) Start(r transport.Receiver) error {
	l.receiver = r
	l.blocklist.setTransport(l)
	return l.Transport.Start(filteringReceiver{r, l.blocklist})
}

// Stop implements transport.Transport.
func (l *blockingTransport) Stop() {
	l.blocklist.setTransport(nil)
	l.Transport.Stop()
}

// SetPeer implements transport.Transport.
func (l *blockingTransport) SetPeer(n metadata.NodeID, a transport.Address) {
	l.peerByAddress.Store(a.Control, n)
	l.Transport.SetPeer(n, a)
}

// Up implements transport.Transport.
func (l *blockingTransport) Up(n metadata.NodeID) bool {
	return !l.blocklist.isBlocked(n) && l.Transport.Up(n)
}

// Stats implements transport.Transport.
func (l *blockingTransport) Stats() []transport.PeerStats {
	all := l.Transport.Stats()
	for i := range all {
		all[i].Up = all[i].Up && !l.blocklist.isBlocked(all[i].Peer)
	}
	return all
}

// Send implements transport.Transport.
func (l *blockingTransport) Send(to metadata.NodeID, m transport.RaftMessage) {
	if l.blocklist.isBlocked(to) {
		l.reportUnreachable(m)
		return
	}
	l.Transport.Send(to, m)
}

// SendHeartbeats implements transport.Transport.
func (l *blockingTransport) SendHeartbeats(to metadata.NodeID, heartbeats []transport.RaftMessage) {
	if l.blocklist.isBlocked(to) {
		l.reportUnreachable(heartbeats...)
		return
	}
	l.Transport.SendHeartbeats(to, heartbeats)
}

func (l *blockingTransport) reportUnreachable(all ...transport.RaftMessage) {
	for _, m := range all {
		l.receiver.Unreachable(m.RaftGroup, storage.ReplicaID(m.Message.GetTo()))
	}
}

// Notify implements transport.Transport.
func (l *blockingTransport) Notify(to metadata.NodeID, kind string, body []byte) {
	if !l.blocklist.isBlocked(to) {
		l.Transport.Notify(to, kind, body)
	}
}

// RequestChunks implements transport.Transport.
func (l *blockingTransport) RequestChunks(to metadata.NodeID, request *raft.ChunkRequest) {
	if !l.blocklist.isBlocked(to) {
		l.Transport.RequestChunks(to, request)
	}
}

// SendChunk implements transport.Transport.
func (l *blockingTransport) SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool {
	return !l.blocklist.isBlocked(to) && l.Transport.SendChunk(to, chunk)
}

// Call implements transport.Transport.
func (l *blockingTransport) Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error) {
	if l.blocklist.isBlocked(to) {
		return nil, blockedPeerError(to)
	}
	return l.Transport.Call(ctx, to, kind, body)
}

// CallAddress implements transport.Transport.
func (l *blockingTransport) CallAddress(ctx context.Context, address, kind string, body []byte) ([]byte, error) {
	if to, known := l.peerByAddress.Load(address); known && l.blocklist.isBlocked(to.(metadata.NodeID)) {
		return nil, blockedPeerError(to.(metadata.NodeID))
	}
	return l.Transport.CallAddress(ctx, address, kind, body)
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
