package liveness

import (
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ReportKind is the type of the notification that carries a nodehealth.Report.
const ReportKind = "health"

// shutdownNotifyTimeout is the time to wait for peers to acknowledge a shutdown and announce their own.
const shutdownNotifyTimeout = 100 * time.Millisecond

// stoppingRPC announces a shutdown. Unlike a report, it is acknowledged.
var stoppingRPC = rpc.Method[rpc.Empty, rpc.Empty]{Name: "stopping"}

// RegisterRPCs registers the handler for shutdown announcements.
func (m *Monitor) RegisterRPCs(t *rpc.Registry) {
	stoppingRPC.Handle(t, func(from metadata.NodeID, empty rpc.Empty) (rpc.Empty, error) {
		m.publish(func() { m.machine.ObserveShutdown(from) })
		return empty, nil
	})
}

// AnnounceShutdown marks the node as stopping and waits briefly until its peers know. This prevents
// nodes that stop together from transferring leaderships back and forth.
func (m *Monitor) AnnounceShutdown() {
	m.publish(func() { m.machine.ObserveShutdown(m.node.ID) })

	var calls []func()
	for _, peer := range m.connectedPeers() {
		calls = append(calls, func() { rpc.Notify(m.node, peer, stoppingRPC, rpc.Empty{}) })
	}

	done := make(chan struct{})
	m.node.StartTask(func() {
		actors.RunConcurrently(m.node, calls...)
		close(done)
	})
	m.node.Wait(shutdownNotifyTimeout, done)
}

// OnConnectionChange records that the connection to a peer was established or closed.
func (m *Monitor) OnConnectionChange(peer metadata.NodeID, up bool) {
	m.publish(func() { m.machine.SetConnected(peer, up) })
}

// OnRaftMessages records the arrival of a frame of Raft messages.
func (m *Monitor) OnRaftMessages(from metadata.NodeID, messages []transport.RaftMessage) {
	if slices.ContainsFunc(messages, transport.RaftMessage.IsBulk) {
		m.OnBulkReceived(from)
	} else {
		m.OnControlReceived(from)
	}
}

// OnControlReceived records the arrival of control traffic.
func (m *Monitor) OnControlReceived(from metadata.NodeID) {
	m.observe(func() bool { return m.machine.ObserveControl(from) })
}

// OnBulkReceived records the arrival of replication traffic.
func (m *Monitor) OnBulkReceived(from metadata.NodeID) {
	m.locked(func() { m.machine.ObserveBulk(from) })
}

// HandleReport handles a notification of type ReportKind from a verified peer.
func (m *Monitor) HandleReport(from metadata.NodeID, body []byte) error {
	r, err := nodehealth.DecodeReport(body)
	if err == nil {
		m.observe(func() bool { return m.machine.ObserveReport(from, r) })
	}
	return err
}

func (m *Monitor) sendReport() {
	var body []byte
	m.locked(func() { body = m.machine.Report().Encode() })
	for _, peer := range m.connectedPeers() {
		m.node.Transport.Notify(peer, ReportKind, body)
	}
}

func (m *Monitor) connectedPeers() (peers []metadata.NodeID) {
	m.locked(func() { peers = m.machine.Connected() })
	return peers
}
