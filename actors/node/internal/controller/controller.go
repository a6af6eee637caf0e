package controller

import (
	"context"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/component/metaclient"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// LeaderTracker provides the known leader of each Raft group.
type LeaderTracker interface {
	LeaderOf(storage.RaftGroupID) clusterinfo.LeaderAndISR
	// IsIneligible reports whether a node must not hold leaderships.
	IsIneligible(metadata.NodeID) bool
}

// ReplicaManager provides the replica operations needed for recovery.
type ReplicaManager interface {
	Survivors() ([]recovery.Survivor, error)
	// ForceRecovery makes the step's replica, on any node, continue without the lost members.
	ForceRecovery(context.Context, recovery.Step) error
	Lost() []replicamgr.Loss
}

// Replicas lists the running local replicas.
type Replicas interface{ All() []*replica.Ref }

// SpaceMonitor reports whether a node is low on disk space.
type SpaceMonitor interface{ IsLow(metadata.NodeID) bool }

// QuorumReader requests the replication status of a Raft group from its leader.
type QuorumReader interface {
	QuorumStatus(context.Context, storage.RaftGroupID) (clusterinfo.QuorumStatus, error)
}

// Membership reports which nodes are running with their data.
type Membership interface {
	// IsDiskInUse reports whether any live node finds the node running with its registered disk.
	IsDiskInUse(context.Context, *metadata.Node) bool
	// IsLiveMember reports whether the local node is connected to the node and has verified its disk.
	IsLiveMember(metadata.NodeID) bool
}

// Reports requests the health reports of nodes; see status.Observer.
type Reports interface {
	FetchReport(context.Context, metadata.NodeID) (r clusterhealth.Report, ok bool)
}

// Options holds the dependencies of a Controller.
type Options struct {
	Metadata   *metaclient.Client
	Placer     *Placer
	Leaders    LeaderTracker
	ReplicaMgr ReplicaManager
	Quorums    QuorumReader
	Recreator  *Recreator
	Membership Membership
	Reports    Reports
}

// Controller executes admin operations. It is safe for concurrent use.
type Controller struct {
	Options
	nodeCtx    *nodectx.Node
	recovering atomic.Bool // a recovery is in progress
}

// New returns a Controller for the node.
func New(nodeCtx *nodectx.Node, o Options) *Controller {
	return &Controller{Options: o, nodeCtx: nodeCtx}
}
