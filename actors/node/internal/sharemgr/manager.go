package sharemgr

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// GroupReader reads the state of the group coordinators on this node.
type GroupReader interface {
	// DoLinearizable calls run on the group's coordinator once a quorum has confirmed its leadership, or
	// calls reject with the error. Exactly one of the two is called, once.
	DoLinearizable(id string, run coordinator.Command[*group.Coordinator], reject func(*protocol.Error))
}

// LeaderTracker provides the known leader of each Raft group.
type LeaderTracker interface {
	LeaderOf(storage.RaftGroupID) clusterinfo.LeaderAndISR
}

// Options holds the dependencies of a Manager.
type Options struct {
	Coordinator coordinator.Options
	Groups      GroupReader // local group coordinators
	Leaders     LeaderTracker
	Memory      int64 // budget for share-partition state, in bytes; 0 means unlimited
	Client      Client
	// SyncMetadata blocks until the local image includes all committed changes.
	SyncMetadata func() error
	Tracer       *tracing.Tracer // nil while tracing is off
}

// Manager hosts the node's share coordinators and its locally led share-partitions. It is safe for
// concurrent use.
type Manager struct {
	*sharepartition.Host
	states      *coordinator.Host[*sharestate.Coordinator]
	deadLetters *deadletter.Writer
	options     Options
	nodeCtx     *nodectx.Node
}

// retentionInterval is the interval between scans for the state of deleted topics.
const retentionInterval = 10 * time.Minute

// New returns a Manager for the node.
func New(nodeCtx *nodectx.Node, o Options) *Manager {
	m := &Manager{options: o, nodeCtx: nodeCtx}
	m.states = coordinator.New(coordinator.Kind[*sharestate.Coordinator]{
		Name: "shares", Topic: metadata.ShareGroupState, Partition: coordination.PartitionOf,
		New: func(b coordination.Budget) *sharestate.Coordinator {
			return sharestate.New(sharestate.Config{
				Budget: b, IsTopicDeleted: m.isTopicDeleted, CheckOrphan: m.deleteStateIfUnused,
			})
		},
		Retention: retentionInterval, Memory: o.Memory,
	}, o.Coordinator)

	m.deadLetters = m.newDeadLetterWriter()
	m.Host = sharepartition.New(sharepartition.Options{
		Host:             o.Coordinator.Host,
		Runtime:          nodeCtx,
		State:            m.ExecuteStateCommand,
		WriteDeadLetters: m.deadLetters.Write,
		Tracer:           o.Tracer,
	})
	return m
}

// isTopicDeleted reports whether the topic ID is absent from the local image.
func (m *Manager) isTopicDeleted(topic [16]byte) bool { return m.nodeCtx.Image().ByID[topic] == nil }

// Coordinators returns the host of the share coordinators.
func (m *Manager) Coordinators() *coordinator.Host[*sharestate.Coordinator] { return m.states }

// StopRaftGroup stops the share coordinator and the share-partitions of a Raft group whose replica
// has left this node.
func (m *Manager) StopRaftGroup(raftGroup storage.RaftGroupID) {
	m.states.StopCoordinator(raftGroup)
	m.Host.RemoveRaftGroup(raftGroup)
}

// Close stops all share-partitions and share coordinators.
func (m *Manager) Close() {
	m.Host.Close()
	m.states.Close()
}

// stateResponse is the response of shareStateRPC.
type stateResponse struct {
	Code  int16            `json:"Code"` // Kafka error code
	State sharestate.State `json:"State"`
}

// shareStateRPC executes a command on the receiver's share coordinator.
var shareStateRPC = rpc.Method[sharestate.Command, stateResponse]{Name: "share-state"}

// RegisterRPCs registers the share group RPC handlers.
func (m *Manager) RegisterRPCs(table *rpc.Registry) {
	deadLetterRPC.HandleAsync(table, m.handleDeadLetterAppend)
	partitionInitRPC.HandleAsync(table, m.handlePartitionInit)
	resumeRPC.HandleInGoroutine(table, m.handleResume)
	shareStateRPC.HandleAsync(table, m.handleStateCommand)
}

func (m *Manager) handleStateCommand(_ metadata.NodeID, c sharestate.Command, reply func(stateResponse, error)) {
	m.executeLocal(c, func(state sharestate.State, err *kerr.Error) {
		if err != nil {
			reply(stateResponse{Code: err.Code}, nil)
			return
		}
		reply(stateResponse{State: state}, nil)
	})
}

// executeLocal executes a command on the local share coordinator.
func (m *Manager) executeLocal(c sharestate.Command, done sharestate.Callback) {
	run := m.states.Do
	if c.Op == sharestate.Describe { // no write would reveal a newer coordinator, so confirm leadership
		run = m.states.DoLinearizable
	}
	run(c.Key.String(),
		func(now int64, coord *sharestate.Coordinator) { coord.Execute(now, c, done) },
		func(err *protocol.Error) { done(sharestate.State{}, err.Kafka) })
}
