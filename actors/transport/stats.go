package transport

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// PeerStats holds the cumulative traffic statistics for one peer.
type PeerStats struct {
	Peer    metadata.NodeID
	Up      bool
	Version Version // zero unless the peer is running; an incompatible peer is never up
	Classes [numClasses]ClassStats
	RPCs    []RPCStats
	// Snapshots has one element per message type.
	Snapshots []SnapshotStats
}

// SnapshotStats counts the snapshot messages received from a peer.
type SnapshotStats struct {
	Type     string // "offer", "chunk_request" or "chunk"
	Received uint64
}

type snapshotType int

const (
	typeOffer snapshotType = iota
	typeChunkRequest
	typeChunk
)

var snapshotTypeNames = [...]string{typeOffer: "offer", typeChunkRequest: "chunk_request", typeChunk: "chunk"}

// countSnapshotMessage counts a received message. p is nil if the sender is not a known peer.
func (p *peer) countSnapshotMessage(t snapshotType) {
	if p != nil {
		p.metrics.snapshots[t].Add(1)
	}
}

// ClassStats holds a peer's statistics for one traffic class.
type ClassStats struct {
	Name           string
	FramesSent     uint64
	BytesSent      uint64
	FramesReceived uint64
	BytesReceived  uint64
	Dropped        uint64 // Raft messages dropped because the peer was down, or without entries at a full window
	InFlightBytes  int64  // sent but not acknowledged
}

// RPCStats holds the statistics for one RPC kind.
type RPCStats struct {
	Kind    string
	Latency latency.Counts // nanoseconds until the response or failure
	Failed  uint64         // transport errors and error responses
}

// peerMetrics holds the live counters for one peer.
type peerMetrics struct {
	classes [numClasses]struct {
		framesOut, bytesOut, framesIn, bytesIn, dropped atomic.Uint64
	}
	rpcs      sync.Map // kind → *rpcMetrics
	snapshots [len(snapshotTypeNames)]atomic.Uint64
}

type rpcMetrics struct {
	duration latency.Histogram
	failed   atomic.Uint64
}

func (m *peerMetrics) recordSent(class trafficClass, bytes int) {
	m.classes[class].framesOut.Add(1)
	m.classes[class].bytesOut.Add(uint64(bytes))
}

func (m *peerMetrics) recordReceived(class trafficClass, bytes int) {
	m.classes[class].framesIn.Add(1)
	m.classes[class].bytesIn.Add(uint64(bytes))
}

// recordRPC records the latency and outcome of an RPC started at begin.
func (m *peerMetrics) recordRPC(kind string, begin latency.Timestamp, err error) {
	a, ok := m.rpcs.Load(kind)
	if !ok {
		a, _ = m.rpcs.LoadOrStore(kind, &rpcMetrics{})
	}

	metrics := a.(*rpcMetrics)
	metrics.duration.Record(begin.NanosUntil(latency.Now()))
	if err != nil {
		metrics.failed.Add(1)
	}
}

var classNames = [numClasses]string{"control", "bulk"}

// Stats returns per-peer statistics, sorted by node ID.
func (r *GRPCTransport) Stats() []PeerStats {
	r.mu.RLock()
	peers := maps.Clone(r.peers)
	r.mu.RUnlock()

	var all []PeerStats
	for _, id := range slices.SortedFunc(maps.Keys(peers), cmp.Compare[metadata.NodeID]) {
		all = append(all, peers[id].collectStats())
	}
	return all
}

// RejectedConnections implements Transport.
func (r *GRPCTransport) RejectedConnections() (n uint64) {
	for _, s := range r.creds {
		if s != nil {
			n += s.rejected.Load()
		}
	}
	return n
}

func (p *peer) collectStats() PeerStats {
	out := PeerStats{Peer: p.id, Up: p.up.Load()}
	if v := p.version.Load(); v != nil {
		out.Version = *v
	}

	for class := range numClasses {
		m := &p.metrics.classes[class]
		out.Classes[class] = ClassStats{
			Name:           classNames[class],
			FramesSent:     m.framesOut.Load(),
			BytesSent:      m.bytesOut.Load(),
			FramesReceived: m.framesIn.Load(),
			BytesReceived:  m.bytesIn.Load(),
			Dropped:        m.dropped.Load(),
			InFlightBytes:  p.windows[class].InFlightBytes(),
		}
	}

	for t, typeName := range snapshotTypeNames {
		out.Snapshots = append(out.Snapshots, SnapshotStats{Type: typeName, Received: p.metrics.snapshots[t].Load()})
	}

	p.metrics.rpcs.Range(func(k, v any) bool {
		metrics := v.(*rpcMetrics)
		out.RPCs = append(out.RPCs, RPCStats{
			Kind:    k.(string),
			Latency: metrics.duration.Read(),
			Failed:  metrics.failed.Load(),
		})
		return true
	})
	slices.SortFunc(out.RPCs, func(a, b RPCStats) int { return cmp.Compare(a.Kind, b.Kind) })
	return out
}
