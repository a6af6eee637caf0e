// Package liveness detects partial failures that Raft heartbeats do not reveal: a hung or very slow
// disk, blocked replication traffic, and a broken link between two running nodes. It marks the local
// node as impaired, and package leadership then moves its leaderships away (ADR 6).
//
// A healthy node sends no probes. Impairment is always relative to the peers, so a cluster that is
// uniformly slow or overloaded has no impaired node.
package liveness

import (
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	checkInterval = time.Second
	probeTimeout  = checkInterval * 9 / 10 // an unresponsive peer must not delay the next check
)

// Options connects a Monitor to the other node components.
type Options struct {
	// Writer provides the duration of the group commit in progress, or 0.
	Writer interface{ CommitElapsed() time.Duration }
	// Leaders reports whether any local leader has stopped applying its entries.
	Leaders interface{ HasStalledLeader() bool }
	// ProbeDisk performs one small synced write. It must bypass the group commit queue, whose length
	// reflects the load and not the health of the disk.
	ProbeDisk func()
}

// Monitor decides whether the local node is impaired, and serves the probes of its peers. It is safe
// for concurrent use.
type Monitor struct {
	node    *nodectx.Node
	options Options

	mu           sync.Mutex
	bulkReceived map[metadata.NodeID]uint64
	writeStart   time.Time     // start of the probe write in flight; zero if none
	writeLatency time.Duration // of the last completed probe write
}

// New returns a Monitor for the node.
func New(node *nodectx.Node, o Options) *Monitor {
	return &Monitor{node: node, options: o, bulkReceived: make(map[metadata.NodeID]uint64)}
}

type probeRequest struct {
	Disk bool `json:"Disk"` // measure the disk latency
}

// probeResponse describes the responding node.
type probeResponse struct {
	DiskLatency  time.Duration     `json:"DiskLatency"`  // 0 unless requested
	BulkReceived uint64            `json:"BulkReceived"` // bulk frames received from the caller
	Connected    []metadata.NodeID `json:"Connected"`
	MetaLeader   metadata.NodeID   `json:"MetaLeader"` // -1 if unknown
}

var probeRPC = rpc.Method[probeRequest, probeResponse]{Name: "liveness-probe"}

// RegisterRPCs registers the probe handler.
func (m *Monitor) RegisterRPCs(t *rpc.Registry) {
	probeRPC.Handle(t, func(from metadata.NodeID, r probeRequest) (probeResponse, error) {
		return m.probeLocal(from, r), nil
	})
}

// OnRaftMessages records the arrival of a frame from a verified peer.
func (m *Monitor) OnRaftMessages(from metadata.NodeID, messages []transport.RaftMessage) {
	if slices.ContainsFunc(messages, transport.RaftMessage.IsBulk) {
		m.OnBulkReceived(from)
	}
}

// OnBulkReceived records the arrival of replication traffic from a verified peer.
func (m *Monitor) OnBulkReceived(from metadata.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bulkReceived[from]++
}

// Run updates the node's impairment until the node stops.
func (m *Monitor) Run() {
	d := newDetector(m.node.ID)
	m.node.Every(checkInterval, func(time.Time) {
		cause := d.observe(m.collectSample(d))
		if cause == m.node.Impairment() {
			return
		}
		m.node.SetImpairment(cause)
		m.node.StartTask(func() { // the log may be on the hung disk
			if cause == "" {
				m.node.Log.Info("node is no longer impaired: accepting leadership", "event", "node.unimpaired")
			} else {
				m.node.Log.Warn("node impaired: transferring leadership", "cause", cause, "event", "node.impaired")
			}
		})
	})
}

// collectSample probes this node and its peers. It returns an empty sample if no fault is suspected.
func (m *Monitor) collectSample(d *detector) sample {
	peers := m.node.Peers()
	request := probeRequest{Disk: d.disk.suspected() || m.isDiskBusy()}
	suspected := request.Disk || d.bulk.suspected() || len(m.connectedPeers()) < len(peers) ||
		m.options.Leaders.HasStalledLeader()
	if !suspected || len(peers) < 2 { // fewer than two peers are never a majority
		return sample{}
	}
	s := sample{peers: peers, local: m.probeLocal(m.node.ID, request)}
	s.responses = m.probePeers(s.local.Connected, request)
	return s
}

// isDiskBusy reports whether a group commit or a probe write has been in flight for unusually long.
func (m *Monitor) isDiskBusy() bool {
	elapsed, now := m.options.Writer.CommitElapsed(), m.node.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	return elapsed >= suspectDiskLatency || !m.writeStart.IsZero() && now.Sub(m.writeStart) >= suspectDiskLatency
}

func (m *Monitor) connectedPeers() []metadata.NodeID {
	return slices.DeleteFunc(m.node.Peers(), func(id metadata.NodeID) bool { return !m.node.Alive(id) })
}

// probeLocal describes this node to the caller. It does not block.
func (m *Monitor) probeLocal(caller metadata.NodeID, request probeRequest) probeResponse {
	r := probeResponse{Connected: m.connectedPeers(), MetaLeader: m.node.MetaLeader()}
	now := m.node.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	r.BulkReceived = m.bulkReceived[caller]
	if request.Disk {
		if m.writeStart.IsZero() { // at most one write waits for a hung disk
			m.writeStart = now
			m.node.StartTask(m.timeProbeWrite)
		}
		r.DiskLatency = max(m.writeLatency, now.Sub(m.writeStart))
	}
	return r
}

func (m *Monitor) timeProbeWrite() {
	m.options.ProbeDisk()
	now := m.node.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writeLatency, m.writeStart = now.Sub(m.writeStart), time.Time{}
}

// probePeers returns the responses that arrive within probeTimeout.
func (m *Monitor) probePeers(peers []metadata.NodeID, request probeRequest) map[metadata.NodeID]probeResponse {
	ctx, cancel := m.node.Timeout(m.node.Context, probeTimeout)
	defer cancel()
	responses := make(map[metadata.NodeID]probeResponse)
	var mu sync.Mutex
	var calls []func()
	for _, peer := range peers {
		calls = append(calls, func() {
			r, err := probeRPC.Call(ctx, m.node.Transport, peer, request)
			if err != nil {
				return
			}
			// Ensure that the peer's count advances before the next check, even if this node leads
			// nothing. Raft group 0 does not exist, so the peer counts the append and discards it.
			m.node.Transport.Send(peer, transport.RaftMessage{Message: &raftpb.Message{Type: raftpb.MsgApp.Enum()}})
			m.node.Transport.Flush()
			mu.Lock()
			defer mu.Unlock()
			responses[peer] = r
		})
	}
	actors.RunConcurrently(m.node, calls...)
	return responses
}
