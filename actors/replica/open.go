package replica

import (
	"fmt"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/replica/remotecache"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Options configures a replica actor.
type Options struct {
	RaftGroup storage.RaftGroupID
	Replica   storage.ReplicaID
	Self      metadata.NodeID
	Members   Members
	Version   uint64 // partition version of Members; 0 disables reconfiguration
	State     storage.State
	Store     storage.Store
	Node      Node
	Limits    raft.Limits
	// Now returns the time in Unix milliseconds, as for LogAppendTime. OpenPartition requires it.
	Now    func() int64
	Stages *latency.Recorder // records proposal stage latencies; may be nil
	// HasDiskSpace, if set, reports whether the disk can accept records. It must be safe for
	// concurrent use.
	HasDiskSpace func() bool
	// TailCacheBytes returns the capacity of the cache of recent records. The default is 1 MiB. It
	// must be safe for concurrent use.
	TailCacheBytes func() int
	// VerifyTxn requests that the transaction coordinator add or verify this partition. It must not
	// block, and must invoke the callback once, from any goroutine. If nil, transactions are
	// rejected.
	VerifyTxn func(txn.JoinRequest, func(*protocol.Error))

	// RemoteCache serves reads below the local start offset. It is nil if the node has no object
	// store.
	RemoteCache *remotecache.Cache

	// HasCoordinator is set for the log of a coordinator, which is scheduled and elected before other partitions.
	HasCoordinator bool
	// Recreated is set if the partition replaces one that lost all its replicas.
	Recreated bool
	// Elections is shared by all partitions on the node; nil means unlimited. The metadata replica is exempt.
	Elections *ElectionLimiter
	// StartDelayTicks postpones the first election of a replica that is not the preferred leader, unless
	// the preferred leader's node is down.
	StartDelayTicks int
	// Health, if set, extends Raft timeouts for members on healthy nodes.
	Health HealthSource
	// IsDiskFull, if set, reports whether a peer drops entries because its disk is full.
	IsDiskFull func(metadata.NodeID) bool
	// RackOf, if set, returns a node's rack, or "" if it is unknown.
	RackOf func(metadata.NodeID) string
	// AnnouncedISR, if set, returns the last ISR that a leader announced, which a new leader inherits.
	AnnouncedISR func(storage.RaftGroupID) (inSync, caughtUp []storage.ReplicaID)
	// Links is shared by all replicas on the node; nil means unlimited.
	Links Links
	// Throttle is shared by all partitions on the node; nil means unlimited. The metadata replica
	// is exempt.
	Throttle Throttle
	// Downloads is shared by all replicas on the node; nil selects the minimum window.
	Downloads *DownloadBudget
	// FollowerCache is shared by all replicas on the node; nil lends no memory.
	FollowerCache *CacheBudget
	// Unwritten is shared by all partitions on the node. It limits the entries that leaders apply
	// before their disk has them; nil disables that.
	Unwritten *CacheBudget

	Topic     string           // topic to which Producers charges this replica
	Producers *ProducerLimiter // shared by all replicas on the node; nil means unlimited
	Metrics   *Metrics         // shared by all replicas of the node; may be nil
	Tracer    *tracing.Tracer  // nil while tracing is off
}

// Spawner starts an actor and returns its mailbox.
type Spawner func(*Actor) (Mailbox, error)

// OpenMetadata opens the metadata replica of the local node l. It calls publishImage with each new
// metadata image, and never with an image that is older than one published before a restart.
func OpenMetadata(o Options, l metadata.LocalConfig, spawn Spawner, publishImage func(*metadata.Image)) (*Ref, error) {
	machine := metadata.NewMachineForNode(l)
	handler := &metadataHandler{machine: machine, publish: publishImage, minIndex: o.State.Commit}
	timings := &latencyTracker{metrics: o.Metrics}
	return openActor(o, machine, handler, timings, newEntryTracer(o), true, spawn)
}

func openActor(
	o Options, machine raft.Machine, handler requestHandler, timings *latencyTracker, traces *entryTracer,
	isMetadata bool, spawn Spawner,
) (*Ref, error) {
	checkpoint, err := o.Store.Checkpoint(o.Replica)
	if err != nil {
		return nil, fmt.Errorf("replica %d of Raft group %d: read checkpoint: %w", o.Replica, o.RaftGroup, err)
	}

	ref := &Ref{RaftGroup: o.RaftGroup, Replica: o.Replica, FinalCounters: &FinalCounters{}, health: o.Health}
	a := &Actor{
		node:    o.Node,
		ref:     ref,
		self:    o.Self,
		members: o.Members,
		handler: handler,
		timings: timings,
		traces:  traces,
		links:   o.Links,
	}
	if a.links == nil {
		a.links = unlimitedLinks{window: transport.NewUnlimitedWindow()}
	}

	// A partition relearns its commit index from its peers after a restart. The metadata replica
	// syncs it before applying entries. Otherwise, a restarted node without a quorum could forget a
	// change that it had already enforced, such as a DENY rule.
	config := raft.Config{
		State:      o.State,
		Checkpoint: checkpoint,
		Entries:    o.Store,
		Machine:    machine,
		Limits:     o.Limits,
		Compact:    isMetadata,
		SyncCommit: isMetadata,
		PeerHealth: a.peerHealth,
		CanCatchUp: a.canCatchUp,
		HasRoom:    a.hasRoom,
	}

	if !isMetadata {
		a.elections = o.Elections
		a.hasCoordinator = o.HasCoordinator
		a.throttle = o.Throttle

		// Only partitions track their readers, because every node reads metadata locally.
		config.HasReaders = func() bool { return ref.followerReads.wasReadRecently(a.ticks) }

		a.cacheLoan.budget = o.FollowerCache
		config.BorrowCache = a.cacheLoan.resize
	}
	if s, ok := o.Store.(*unwrittenStore); ok {
		a.unwritten, config.Unwritten = s, s
	}

	r, err := raft.Open(config)
	if err != nil {
		return nil, fmt.Errorf("replica %d of Raft group %d: %w", o.Replica, o.RaftGroup, err)
	}
	handler.onRestored(checkpoint.Index)

	ref.members.Store(&o.Members)
	if len(o.Members) > 0 && o.Members[0].Replica != o.Replica {
		ref.startDelay.Store(int32(o.StartDelayTicks))
	}

	a.replica = r
	a.announcedISR = o.AnnouncedISR
	a.isDiskFull = o.IsDiskFull
	a.now = o.Now
	a.rackOf = o.RackOf
	a.download.budget = o.Downloads
	a.stats = replicaStats{metrics: o.Metrics, start: o.State.Start.Index, conf: r.Members()}
	a.change.setTarget(o.Members, o.Version)
	a.status = r.Status()
	ref.committed.Store(r.CommittedOnDisk())

	// Publish before spawning. Afterwards only the mailbox may access the actor, and users of the Ref rely on
	// a non-nil view.
	a.publishMembership(raft.ReconfigStatus{})
	a.publishView()
	a.publishStatus()

	ref.send, err = spawn(a)
	if err != nil {
		return nil, err
	}
	ref.send(initialMessage)
	return ref, nil
}

// startMessage is the first message an actor receives. It starts a fast election.
type startMessage struct{}

var initialMessage = &startMessage{}
