package replicamgr

import (
	"fmt"
	"runtime"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/metaclient"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// GroupCommitWriter persists appends asynchronously.
type GroupCommitWriter interface {
	Write(groupcommit.Write)
	WriteAll([]groupcommit.Write)
}

// LeaderTracker receives the leadership changes of local replicas.
type LeaderTracker interface {
	OnViewChanged(v *replica.View)
	// OnLeaderRegistered is called after a replica that already leads is added to Replicas.
	OnLeaderRegistered()
	OnReplicaRemoved(s storage.RaftGroupID)
}

// Coordinators is the set of coordinators attached to local replicas.
type Coordinators interface {
	StopRaftGroup(s storage.RaftGroupID)
	// EndTransaction ends a transaction in a partition of __consumer_offsets.
	EndTransaction(partition int32, m batch.Marker, version int8, done func(*protocol.Error))
}

// SpaceMonitor reports the disk space level of this node and its peers.
type SpaceMonitor interface {
	LocalLevel() diskspace.Level
	IsPeerFull(metadata.NodeID) bool
	IsLow(metadata.NodeID) bool
	HasSpace() bool
}

// Membership provides the node's cluster membership state.
type Membership interface {
	// UpdatePeers connects to the nodes in the image.
	UpdatePeers(i *metadata.Image)
	// CheckRemoved reports whether the image has removed this node, and initiates shutdown if so.
	CheckRemoved(i *metadata.Image) bool
	// MetaState returns the state with which to open the metadata replica. It may block until the
	// node has joined.
	MetaState() (state storage.State, members replica.Members, version uint64, err error)
	// StoredImage returns the metadata on the disk, up to any unreadable entry, or nil.
	StoredImage() (*metadata.Image, error)
	// IsReplicaExpendable reports whether the Raft group's leader has a caught-up majority without
	// the local replica. known is false if no remote leader is known or it does not respond.
	IsReplicaExpendable(s storage.RaftGroupID) (expendable, known bool)
}

// MemoryBudget limits the memory of the replicas.
type MemoryBudget interface {
	// CacheBytes returns the tail cache size per replica, given the replica count.
	CacheBytes(replicas int64) int
	// IsWriteBacklogOverrun reports whether appends from peers must be dropped.
	IsWriteBacklogOverrun() bool
}

// Options holds the dependencies of a Manager.
type Options struct {
	Disk         storage.Store
	Writer       GroupCommitWriter
	Host         actors.Host
	Leaders      LeaderTracker
	Coordinators Coordinators
	Space        SpaceMonitor
	Membership   Membership
	Metadata     metaclient.Submitter
	DamageFile   File // see damagefile.go

	// Replica holds the options common to all replicas. The Manager sets the per-replica fields.
	Replica               replica.Options
	Memory                MemoryBudget
	RebuildBytesPerSecond int64 // rate limit for sending log chunks
	// LeaderOf returns the last known leader of any Raft group.
	LeaderOf func(storage.RaftGroupID) metadata.NodeID
}

// Manager runs the replicas that the metadata assigns to this node. It is safe for concurrent use
// unless documented otherwise.
type Manager struct {
	Options
	nodeCtx           *nodectx.Node
	replicas          *Replicas
	assigned          atomic.Int64 // partition replicas assigned to this node
	snapshotsRestored atomic.Int64 // total since startup
	elections         *replica.ElectionLimiter
	lost              *lossTracker
	source            actors.Address // the log source
	tasks             taskQueue
	readRetries       readRetries
	failedReads       failedReads
	refreshes         refreshQueue
	confirmTimeouts   rpc.AdaptiveTimeouts[metadata.NodeID]

	repairs         repairTable
	repairSlots     chan struct{} // holds a token for each repair request that may start
	rebuildSlots    chan struct{} // holds a token for each check of a rebuild that may start
	repairRequests  atomic.Uint64 // total since startup
	repairedEntries atomic.Int64  // total since startup
	// damagedAtStart lists the replicas that awaited a repair when the node last stopped.
	damagedAtStart []storage.ReplicaID
	// storedMetaMembers replaces the image's members while the metadata replica waits for a repair in
	// order to open.
	storedMetaMembers atomic.Pointer[replica.Members]

	// upToDate is set after the startup cleanup. From then on, images are not replayed history.
	upToDate atomic.Bool
	// retryOpen is set if a replica failed to open with a transient error. Only the reconciliation
	// goroutine accesses it.
	retryOpen  bool
	assignment assignment
	// maxStored is an upper bound on the IDs of the partition replicas on disk, or 0 if it is
	// unknown. Only the reconciliation goroutine creates these replicas and accesses it.
	maxStored storage.ReplicaID
	// cleanupIndex is the minimum image index for the startup cleanup, or 0 if no cleanup is
	// pending.
	cleanupIndex atomic.Uint64
}

// maxConcurrentElections is large enough for elections to share syncs and frames, and small enough for
// each to finish before the next replica of its group campaigns.
const maxConcurrentElections = 256

// New returns a Manager with no running replicas and starts its log source.
func New(nodeCtx *nodectx.Node, r *Replicas, o Options) (*Manager, error) {
	mgr := &Manager{
		Options:   o,
		nodeCtx:   nodeCtx,
		replicas:  r,
		elections: replica.NewElectionLimiter(maxConcurrentElections),
		lost:      newLossTracker(),
		tasks:     taskQueue{ready: make(chan struct{}, 1)},

		repairSlots:  newSlots(maxRepairRequests),
		rebuildSlots: newSlots(maxRebuildChecks),
	}

	t := &throttle{self: nodeCtx.ID, now: nodeCtx.Now, image: nodeCtx.Image, leaderOf: o.LeaderOf}
	mgr.Replica.Throttle = t
	mgr.Replica.Links = links{mgr}
	mgr.loadDamage()
	return mgr, mgr.startLogSource(t)
}

// RegisterRPCs registers the replica manager's RPC handlers.
func (mgr *Manager) RegisterRPCs(t *rpc.Registry) {
	durableMembershipRPC.Handle(t, mgr.handleDurableMembership)
	obsoleteRPC.Handle(t, mgr.handleObsolete)
	SurvivorsRPC.HandleInGoroutine(t, mgr.handleSurvivors)
	MetaLostRPC.HandleInGoroutine(t, mgr.handleMetaLost)
	logCheckRPC.HandleInGoroutine(t, mgr.handleLogCheck)
	forceRPC.HandleAsync(t, mgr.handleForce)
	WriteMarkersRPC.HandleAsync(t, mgr.handleWriteMarkers)
}

// AssignedCount returns the number of partition replicas assigned to this node.
func (mgr *Manager) AssignedCount() int64 { return mgr.assigned.Load() }

// SnapshotsRestored returns the number of snapshots that local replicas have installed since
// startup.
func (mgr *Manager) SnapshotsRestored() int64 { return mgr.snapshotsRestored.Load() }

// Lost returns the out-of-service local replicas, sorted by replica ID.
func (mgr *Manager) Lost() []Loss { return mgr.lost.list() }

// Write blocks until the appends are durable. If the node fails first, it exits the calling
// goroutine, which must not proceed as if they were.
//
// Unlike a replica's own writes, the appends stay in order with those of all Raft groups, because
// they can depend on earlier writes of other groups.
func Write(nodeCtx *nodectx.Node, w GroupCommitWriter, appends []storage.Append) {
	if len(appends) == 0 {
		return
	}

	done := make(chan struct{})
	writes := make([]groupcommit.Write, len(appends))
	for i, a := range appends {
		writes[i] = groupcommit.Write{Append: a}
	}
	writes[len(writes)-1].Done = func() { close(done) }

	w.WriteAll(writes)
	awaitDurable(nodeCtx, done)
}

func (mgr *Manager) write(appends []storage.Append) { Write(mgr.nodeCtx, mgr.Writer, appends) }

// awaitDurable blocks until a write's Done callback closes done. It exits the calling goroutine if
// the node fails first.
func awaitDurable(nodeCtx *nodectx.Node, done <-chan struct{}) {
	if nodeCtx.Wait(actors.Forever, done, nodeCtx.Failed) != 0 {
		runtime.Goexit()
	}
}

// State returns a replica's persisted state, or storage.ErrNotFound.
func State(disk storage.Store, r storage.ReplicaID) (storage.State, error) {
	all, err := loadStates(disk)
	if err != nil {
		return storage.State{}, err
	}
	if s, ok := all[r]; ok {
		return s, nil
	}
	return storage.State{}, storage.ErrNotFound
}

func loadStates(disk storage.Store) (map[storage.ReplicaID]storage.State, error) {
	list, err := disk.Replicas()
	if err != nil {
		return nil, fmt.Errorf("list the replicas on disk: %w", err)
	}

	states := make(map[storage.ReplicaID]storage.State, len(list))
	for _, s := range list {
		states[s.Replica] = s
	}
	return states, nil
}
