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

// CutFrom has the node send nothing to these nodes, in the place of those that it was cut from
// before; none ends that. Its links to them are down at once. What they send still arrives: for a
// partition both sides are cut.
func (f *Faults) CutFrom(peers ...metadata.NodeID) { f.cuts.set(slices.Clone(peers)) }

// cuts are the nodes that a node does not reach. The zero value has none.
type cuts struct {
	peers atomic.Pointer[[]metadata.NodeID]

	telling sync.Mutex // held while the node is told of a link, so that it hears in the right order
	links   *cutLinks  // nil while none run; guarded by telling
}

func (c *cuts) all() []metadata.NodeID {
	if peers := c.peers.Load(); peers != nil {
		return *peers
	}
	return nil
}

func (c *cuts) has(peer metadata.NodeID) bool { return slices.Contains(c.all(), peer) }

// set sets them, and tells the node of the links that change by it.
func (c *cuts) set(now []metadata.NodeID) {
	c.telling.Lock()
	defer c.telling.Unlock()
	before := c.all()
	c.peers.Store(&now)
	for _, peer := range slices.Concat(before, now) {
		if was := slices.Contains(before, peer); was != c.has(peer) && c.links != nil && c.links.Links.Up(peer) {
			c.links.receiver.Linked(peer, was)
		}
	}
}

// attach notes the links that run.
func (c *cuts) attach(l *cutLinks) {
	c.telling.Lock()
	defer c.telling.Unlock()
	c.links = l
}

// around opens links that have the cuts.
func (c *cuts) around(open func(transport.Options) (transport.Links, error)) func(transport.Options) (transport.Links, error) {
	return func(o transport.Options) (transport.Links, error) {
		links, err := open(o)
		if err != nil {
			return nil, err
		}
		return &cutLinks{Links: links, cuts: c}, nil
	}
}

// cutLinks are links of which those that are cut do as links that are down. The connections below
// them stay.
type cutLinks struct {
	transport.Links
	cuts     *cuts
	receiver transport.Receiver
	at       sync.Map // the peers by their control addresses
}

// Start implements transport.Links.
func (l *cutLinks) Start(r transport.Receiver) error {
	l.receiver = r
	l.cuts.attach(l)
	return l.Links.Start(cutReceiver{r, l.cuts})
}

// Stop implements transport.Links.
func (l *cutLinks) Stop() {
	l.cuts.attach(nil)
	l.Links.Stop()
}

// SetPeer implements transport.Links.
func (l *cutLinks) SetPeer(n metadata.NodeID, a transport.Address) {
	l.at.Store(a.Control, n)
	l.Links.SetPeer(n, a)
}

// Up implements transport.Links.
func (l *cutLinks) Up(n metadata.NodeID) bool { return !l.cuts.has(n) && l.Links.Up(n) }

// Read implements transport.Links.
func (l *cutLinks) Read() []transport.PeerReading {
	all := l.Links.Read()
	for i := range all {
		all[i].Up = all[i].Up && !l.cuts.has(all[i].Peer)
	}
	return all
}

// Send implements transport.Links.
func (l *cutLinks) Send(to metadata.NodeID, m transport.Raft) {
	if l.cuts.has(to) {
		l.drop(m)
		return
	}
	l.Links.Send(to, m)
}

// SendAll implements transport.Links.
func (l *cutLinks) SendAll(to metadata.NodeID, beats []transport.Raft) {
	if l.cuts.has(to) {
		l.drop(beats...)
		return
	}
	l.Links.SendAll(to, beats)
}

func (l *cutLinks) drop(all ...transport.Raft) {
	for _, m := range all {
		l.receiver.Unreachable(m.RaftGroup, storage.ReplicaID(m.Message.GetTo()))
	}
}

// Tell implements transport.Links.
func (l *cutLinks) Tell(to metadata.NodeID, kind string, body []byte) {
	if !l.cuts.has(to) {
		l.Links.Tell(to, kind, body)
	}
}

// RequestChunks implements transport.Links.
func (l *cutLinks) RequestChunks(to metadata.NodeID, request *raft.ChunkRequest) {
	if !l.cuts.has(to) {
		l.Links.RequestChunks(to, request)
	}
}

// SendChunk implements transport.Links.
func (l *cutLinks) SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool {
	return !l.cuts.has(to) && l.Links.SendChunk(to, chunk)
}

// Call implements transport.Links.
func (l *cutLinks) Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error) {
	if l.cuts.has(to) {
		return nil, errCut(to)
	}
	return l.Links.Call(ctx, to, kind, body)
}

// AskAt implements transport.Links.
func (l *cutLinks) AskAt(ctx context.Context, address, kind string, body []byte) ([]byte, error) {
	if to, known := l.at.Load(address); known && l.cuts.has(to.(metadata.NodeID)) {
		return nil, errCut(to.(metadata.NodeID))
	}
	return l.Links.AskAt(ctx, address, kind, body)
}

func errCut(to metadata.NodeID) error {
	return fmt.Errorf("faults: node %d cannot be reached: a test has cut the link", to)
}

// cutReceiver does not hear that a link has come up which is cut.
type cutReceiver struct {
	transport.Receiver
	cuts *cuts
}

// Linked implements transport.Receiver.
func (r cutReceiver) Linked(peer metadata.NodeID, up bool) {
	r.cuts.telling.Lock()
	defer r.cuts.telling.Unlock()
	if !up || !r.cuts.has(peer) {
		r.Receiver.Linked(peer, up)
	}
}
