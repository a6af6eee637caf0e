package leadership

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Replicas provides access to the running local replicas.
type Replicas interface {
	// Get returns the local replica of a Raft group, or nil.
	Get(storage.RaftGroupID) *replica.Ref
	// Each calls f for every replica in order of Raft group ID.
	Each(f func(*replica.Ref))
}

// SpaceMonitor reports the disk space state of each node.
type SpaceMonitor interface {
	// IsLow reports whether a node has too little free space to lead.
	IsLow(metadata.NodeID) bool
}

// Manager tracks Raft group leaders and transfers local leaderships. It is safe for concurrent use.
type Manager struct {
	nodeCtx   *nodectx.Node
	replicas  Replicas
	space     SpaceMonitor
	cache     *leaderCache
	elections electionTracker
	pings     pingQueue
	draining  atomic.Bool // set by Drain and never cleared
	evacuated atomic.Bool

	sinceRebalance time.Duration // accessed only by RunBalancer
}

// New returns a Manager for the node.
func New(nodeCtx *nodectx.Node, r Replicas, s SpaceMonitor) *Manager {
	cache := newLeaderCache(nodeCtx.ID, &nodeCtx.LeadersChanged)
	return &Manager{nodeCtx: nodeCtx, replicas: r, space: s, cache: cache}
}

// RegisterRPCs registers the leadership RPC handlers.
func (mgr *Manager) RegisterRPCs(t *rpc.Registry) {
	announceRPC.Handle(t, mgr.handleAnnounce)
	transferRPC.Handle(t, mgr.handleTransfer)
	pingRPC.Handle(t, func(metadata.NodeID, rpc.Empty) (rpc.Empty, error) { return rpc.Empty{}, nil })
}

// Updates returns a signal that fires when a leadership or the health state of a node changes.
func (mgr *Manager) Updates() *nodectx.Signal { return mgr.cache.updated }

// OnViewChanged records a new view of a local replica.
func (mgr *Manager) OnViewChanged(v *replica.View) { mgr.cache.updateLocal(v) }

// OnLeaderRegistered wakes waiters after a replica that already leads is added to the local replica
// set. Waiters woken by its earlier announcement could not find it yet.
func (mgr *Manager) OnLeaderRegistered() { mgr.Updates().Fire() }

// OnReplicaRemoved drops the local leadership of a replica that has left this node.
func (mgr *Manager) OnReplicaRemoved(s storage.RaftGroupID) { mgr.cache.removeLocal(s) }

// LeaderOf returns the leader and ISR of a Raft group, or the zero value if the leader is unknown
// or down.
func (mgr *Manager) LeaderOf(s storage.RaftGroupID) clusterinfo.LeaderAndISR {
	latest, ok := mgr.cache.get(s)
	if !ok || !mgr.isCurrent(latest) {
		return clusterinfo.LeaderAndISR{}
	}

	return clusterinfo.LeaderAndISR{
		Known:    true,
		Node:     latest.node,
		Epoch:    latest.epoch,
		InSync:   mgr.LiveNodesOf(s, latest.inSync),
		CaughtUp: mgr.LiveNodesOf(s, latest.caughtUp),
	}
}

// isCurrent reports whether the sender of an announcement can still be the leader. Only a successor
// replaces an announcement, and a group of isolated nodes does not hear from the successor.
func (mgr *Manager) isCurrent(a announcement) bool {
	if a.node == mgr.nodeCtx.ID {
		return mgr.isLeaderInEpoch(a.raftGroup, a.epoch)
	}

	view := mgr.nodeCtx.Health()
	if leader := view.Of(a.node); leader.State != nodehealth.Isolated {
		return leader.Alive()
	}

	// An isolated leader counts only while a majority of its voters is alive.
	p := mgr.nodeCtx.Image().RaftGroup(a.raftGroup)
	return p != nil && hasLiveMajority(p, view)
}

// hasLiveMajority reports whether a majority of a partition's voters is alive.
func hasLiveMajority(p *metadata.Partition, view *nodehealth.View) bool {
	voters := clusterhealth.VoterNodes(p)
	alive := 0
	for _, id := range voters {
		if view.Of(id).Alive() {
			alive++
		}
	}
	return 2*alive > len(voters)
}

// WaitUntil blocks until ok returns true or ctx is done. It reevaluates ok after every leadership
// update.
func (mgr *Manager) WaitUntil(ctx context.Context, ok func() bool) error {
	return mgr.nodeCtx.WaitUntil(ctx, mgr.Updates(), ok)
}

// isLeaderInEpoch reports whether the local replica leads the Raft group in the given epoch.
func (mgr *Manager) isLeaderInEpoch(s storage.RaftGroupID, epoch int32) bool {
	ref := mgr.replicas.Get(s)
	if ref == nil {
		return false
	}
	v := ref.View()
	return v.Role == replica.Leader && v.Epoch == epoch
}

// LiveNodesOf returns the live nodes that host the given replicas, in assignment order.
func (mgr *Manager) LiveNodesOf(s storage.RaftGroupID, replicas []storage.ReplicaID) []metadata.NodeID {
	var nodes []metadata.NodeID
	for _, m := range mgr.nodeCtx.Members(s) {
		if slices.Contains(replicas, m.Replica) && mgr.nodeCtx.Alive(m.Node) {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

// InSync reports whether the leader's latest announcement lists the replica as in sync.
func (mgr *Manager) InSync(s storage.RaftGroupID, r storage.ReplicaID) bool {
	latest, ok := mgr.cache.get(s)
	return ok && slices.Contains(latest.inSync, r)
}

// CaughtUp reports whether the leader's latest announcement lists the replica as caught up.
func (mgr *Manager) CaughtUp(s storage.RaftGroupID, r storage.ReplicaID) bool {
	latest, _ := mgr.cache.get(s)
	return slices.Contains(latest.caughtUp, r)
}

// IsLagging reports whether the leader of a follower's epoch lists it neither as in sync nor as able
// to serve consumers. A follower cannot measure its own lag, because appends bring it the commit index.
func (mgr *Manager) IsLagging(follower *replica.View) bool {
	latest, ok := mgr.cache.get(follower.RaftGroup)
	if !ok || latest.epoch < follower.Epoch {
		return false
	}
	return !slices.Contains(latest.inSync, follower.Replica) && !slices.Contains(latest.readers, follower.Replica)
}

// AnnouncedISR returns the voters of the latest announcement, even if its sender has failed, or nil.
// The results must not be modified.
func (mgr *Manager) AnnouncedISR(s storage.RaftGroupID) (inSync, caughtUp []storage.ReplicaID) {
	latest, _ := mgr.cache.get(s)
	return latest.inSync, latest.caughtUp
}

// Draining reports whether Drain has been called.
func (mgr *Manager) Draining() bool { return mgr.draining.Load() }
