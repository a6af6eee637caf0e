package status

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/node/lagtrend"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// Leaderships are who leads what.
type Leaderships interface {
	LeaderOf(storage.RaftGroupID) clusterinfo.LeaderAndISR
	// InSync reports whether a replica is in sync by the last word of its leader.
	InSync(storage.RaftGroupID, storage.ReplicaID) bool
	// Draining reports whether this node hands its leaderships over, to stop.
	Draining() bool
}

// Hosting runs the replicas of this node.
type Hosting interface {
	Lost() []replicamgr.Loss
	// SnapshotsRestored is how often a replica here caught up by a snapshot.
	SnapshotsRestored() int64
	// VoterSets are the nodes of those that vote in a shard which this node leads.
	VoterSets(*replica.Ref) [][]metadata.NodeID
}

// Replicas are those that run on this node.
type Replicas interface {
	Get(storage.RaftGroupID) *replica.Ref
	All() []*replica.Ref
	Each(f func(*replica.Ref))
}

// Space is how full this node's disk is.
type Space interface {
	LocalLevel() diskspace.Level
	Free() int64
}

// Upkeep keeps what is stored in order.
type Upkeep interface{ ScrubStats() logmgr.ScrubStats }

// Journal is what makes appends durable.
type Journal interface {
	// Queued is what waits for a transaction.
	Queued() (writes int, bytes int64)
	// Busy is for how long the transaction under way has been.
	Busy() time.Duration
}

// Server is where clients come in.
type Server interface{ Read() server.Reading }

// Options are what an Observer looks at.
type Options struct {
	Version  string // of the build
	Leaders  Leaderships
	Hosting  Hosting
	Replicas Replicas
	Space    Space
	Upkeep   Upkeep
	Journal  Journal
	Server   Server // may be set later, before anything runs
	Groups   *coordinator.Host[*group.Coordinator]
	// Transactions may be set later, before anything runs.
	Transactions Transactions
	Letters      func() deadletter.Written
	Shares       func(context.Context) sharepartition.Reading
	Quotas       *quota.Keeper
	// ClientMetrics keeps who sends those.
	ClientMetrics *clientmetrics.Keeper
	Disk          storage.Store
	Ledger        *inflight.Counters
	Meters        *replica.Metrics
	Stages        *latency.Recorder
	Ready         <-chan struct{} // closed once this node is a member that serves clients
	// Outside is why the cluster did not let the node in when it last asked, empty if it did.
	Outside func() string
}

// Observer looks at a node, and by the reports of the others at its cluster. Safe for any
// goroutine.
type Observer struct {
	Options
	here         *nodectx.Node
	waits        waits
	lagTimes     lagTimes
	trends       lagtrend.Keeper // of groups that are coordinated here
	caught       sync.Map        // ids of replicas that have been in sync since the node started
	outOfService sync.Map        // replicas that cannot be used, as their nodes said, by node
	pictures     shared[health.Snapshot]
	observations shared[*Observation]
	tally        tally // of the observation that is being made
}

// New makes the room of a node.
func New(here *nodectx.Node, o Options) *Observer {
	return &Observer{Options: o, here: here, pictures: newShared[health.Snapshot](), observations: newShared[*Observation]()}
}

// Answer has the room answer what other nodes ask of it.
func (o *Observer) Answer(t *rpc.Registry) {
	endsQuestion.HandleInGoroutine(t, o.ends) // it may read from the store
	standingQuestion.HandleInGoroutine(t, o.standingAsked)
	reportQuestion.HandleInGoroutine(t, o.reportAsked)
	quarantinedQuestion.HandleInGoroutine(t, o.quarantinedAsked)
	heldUpQuestion.HandleInGoroutine(t, o.heldUpAsked)
	knownQuestion.HandleInGoroutine(t, o.knownAsked)
	throttledQuestion.HandleInGoroutine(t, o.throttledAsked)
	trendsQuestion.HandleInGoroutine(t, o.trendsAsked)
}
