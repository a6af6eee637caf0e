package transport

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// PeerReading is what was exchanged with one peer since it is known.
type PeerReading struct {
	Peer  metadata.NodeID
	Up    bool
	Lanes [numClasses]LaneReading
	Asks  []AskReading
	// Snapshots has one element per message type and delivery method.
	Snapshots []SnapshotReading
}

// SnapshotReading counts the snapshot messages received from a peer.
type SnapshotReading struct {
	Type     string // "offer", "chunk_request" or "chunk"
	Delivery string // "actor" for protoactor remoting, "frame" for the legacy encoding
	Received uint64
}

type snapshotType int

const (
	typeOffer snapshotType = iota
	typeChunkRequest
	typeChunk
)

type deliveryMethod int

const (
	viaActor deliveryMethod = iota
	viaFrame
)

var (
	snapshotTypeNames = [...]string{typeOffer: "offer", typeChunkRequest: "chunk_request", typeChunk: "chunk"}
	deliveryNames     = [...]string{viaActor: "actor", viaFrame: "frame"}
)

// countSnapshotMessage counts a received message. p is nil if the sender is not a known peer.
func (p *peer) countSnapshotMessage(t snapshotType, d deliveryMethod) {
	if p != nil {
		p.meter.snapshots[t][d].Add(1)
	}
}

// LaneReading is one lane's part.
type LaneReading struct {
	Name           string
	FramesSent     uint64
	BytesSent      uint64
	FramesReceived uint64
	BytesReceived  uint64
	Dropped        uint64 // raft messages that were not sent: the link was down or its window full
	UnderWay       int64  // bytes sent and not known to have arrived
}

// AskReading is how the questions of one kind went.
type AskReading struct {
	Kind   string
	Took   latency.Counts // ns until the answer, or until there was none
	Failed uint64         // of them: without an answer, or refused
}

// peerMeter counts what is exchanged with a peer.
type peerMeter struct {
	lanes [numClasses]struct {
		framesOut, bytesOut, framesIn, bytesIn, dropped atomic.Uint64
	}
	asks      sync.Map // kind → *askMeter
	snapshots [len(snapshotTypeNames)][len(deliveryNames)]atomic.Uint64
}

type askMeter struct {
	took   latency.Histogram
	failed atomic.Uint64
}

func (m *peerMeter) sent(l trafficClass, bytes int) {
	m.lanes[l].framesOut.Add(1)
	m.lanes[l].bytesOut.Add(uint64(bytes))
}

func (m *peerMeter) received(l trafficClass, bytes int) {
	m.lanes[l].framesIn.Add(1)
	m.lanes[l].bytesIn.Add(uint64(bytes))
}

// asked counts a question that began then.
func (m *peerMeter) asked(kind string, begin latency.Timestamp, err error) {
	a, ok := m.asks.Load(kind)
	if !ok {
		a, _ = m.asks.LoadOrStore(kind, &askMeter{})
	}
	meter := a.(*askMeter)
	meter.took.Record(begin.NanosUntil(latency.Now()))
	if err != nil {
		meter.failed.Add(1)
	}
}

var laneNames = [numClasses]string{"control", "bulk"}

// Read tells what was exchanged with each peer, in order of node.
func (r *Remotes) Read() []PeerReading {
	r.mu.RLock()
	peers := maps.Clone(r.peers)
	r.mu.RUnlock()
	var all []PeerReading
	for _, id := range slices.SortedFunc(maps.Keys(peers), cmp.Compare[metadata.NodeID]) {
		all = append(all, peers[id].read())
	}
	return all
}

// Refused implements Links.
func (r *Remotes) Refused() (n uint64) {
	for _, s := range r.secure {
		if s != nil {
			n += s.refused.Load()
		}
	}
	return n
}

func (p *peer) read() PeerReading {
	out := PeerReading{Peer: p.id, Up: p.up.Load()}
	for l := range numClasses {
		m := &p.meter.lanes[l]
		out.Lanes[l] = LaneReading{
			Name: laneNames[l], FramesSent: m.framesOut.Load(), BytesSent: m.bytesOut.Load(), FramesReceived: m.framesIn.Load(),
			BytesReceived: m.bytesIn.Load(), Dropped: m.dropped.Load(), UnderWay: p.windows[l].underWay(),
		}
	}
	for t, typeName := range snapshotTypeNames {
		for d, delivery := range deliveryNames {
			out.Snapshots = append(out.Snapshots, SnapshotReading{typeName, delivery, p.meter.snapshots[t][d].Load()})
		}
	}
	p.meter.asks.Range(func(k, v any) bool {
		a := v.(*askMeter)
		out.Asks = append(out.Asks, AskReading{k.(string), a.took.Read(), a.failed.Load()})
		return true
	})
	slices.SortFunc(out.Asks, func(a, b AskReading) int { return cmp.Compare(a.Kind, b.Kind) })
	return out
}
