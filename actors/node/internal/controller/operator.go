package controller

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Leaderships are who leads what.
type Leaderships interface {
	Of(storage.RaftGroupID) clusterinfo.LeaderAndISR
	News() *nodectx.Signal
	// NoLeader reports whether a node should lead nothing.
	NoLeader(metadata.NodeID) bool
	// UpFor returns how long a peer has been up.
	UpFor(id metadata.NodeID, now time.Time) time.Duration
}

// Hosting runs the replicas of this node.
type Hosting interface {
	Survivors() ([]recovery.Survivor, error)
	// ForceAt has a replica go on without lost ones, wherever it is.
	ForceAt(context.Context, recovery.Step) error
	Lost() []replicamgr.Loss
}

// Replicas are those that run on this node.
type Replicas interface{ All() []*replica.Ref }

// Space is how full the nodes' disks are.
type Space interface{ Low(metadata.NodeID) bool }

// Options are what an Operator works with.
type Options struct {
	Host     actors.Host
	Leaders  Leaderships
	Replicas Replicas
	Space    Space
	Hosting  Hosting // may be set later, before anything runs
	// QuorumStatus requests the replication status of a Raft group from its leader.
	QuorumStatus func(context.Context, storage.RaftGroupID) (clusterinfo.QuorumStatus, error)
	Setting      func(name string) configdef.Value // of Kafka's for brokers
	// Skipped has the node's record say that the metadata skipped ids: see storage.Node.Rewound.
	Skipped func()
	// ProposalBytes is how much may be taken by commands that have no outcome yet.
	ProposalBytes int64
}

// Operator changes the cluster: it has commands committed by the metadata, for clients, for this
// node and for the operator, and supervises where the metadata leads. Safe for any goroutine.
type Operator struct {
	Options
	here       *nodectx.Node
	proposals  proposals
	scale      scale
	supervisor atomic.Pointer[supervisor.Actor] // nil until Supervise starts it
	recovering atomic.Bool                      // a plan of recovery is carried out
	skipped    atomic.Bool                      // see afterSkip
}

// New makes the room of a node.
func New(here *nodectx.Node, o Options) *Operator {
	return &Operator{Options: o, here: here, proposals: proposals{most: o.ProposalBytes}}
}

// Answer has the room answer what other nodes ask of it.
func (o *Operator) Answer(t *rpc.Registry) {
	submitQuestion.HandleAsync(t, o.submitted)
	placeRPC.HandleAsync(t, o.handlePlace)
	movesQuestion.Handle(t, o.moves)
	planQuestion.Handle(t, o.planned)
}
