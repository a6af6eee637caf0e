package controller

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/metaclient"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/backlog"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	movesTimeout      = time.Second     // base timeout of movesRPC
	minUptimeForMoves = 5 * time.Second // uptime required before replicas move to a node
)

// PlacerOptions holds the dependencies of a Placer.
type PlacerOptions struct {
	Host     actors.Host
	Metadata *metaclient.Client
	Leaders  LeaderTracker
	Replicas Replicas
	Space    SpaceMonitor

	RebuildBytesPerSecond int64 // this node's limit, which the supervisor assumes for all nodes
	MaxLargeRestores      int   // likewise; see supervisor.Limits
}

// Placer runs the supervisor and routes placement requests to the metadata leader. It is safe for
// concurrent use.
type Placer struct {
	PlacerOptions
	nodeCtx    *nodectx.Node
	supervisor atomic.Pointer[supervisor.Actor] // nil until Supervise starts it
	// movesTimeouts adapt, because a response covers every partition that the peer leads, and no
	// move finishes without it.
	movesTimeouts rpc.AdaptiveTimeouts[metadata.NodeID]
}

// NewPlacer returns the Placer of a node.
func NewPlacer(nodeCtx *nodectx.Node, o PlacerOptions) *Placer {
	return &Placer{PlacerOptions: o, nodeCtx: nodeCtx}
}

// RegisterRPCs registers the supervisor's RPC handlers.
func (pl *Placer) RegisterRPCs(t *rpc.Registry) {
	placeRPC.HandleAsync(t, pl.handlePlace)
	movesRPC.Handle(t, pl.handleMoves)
	planRPC.Handle(t, pl.handlePlan)
}

// Supervise runs the supervisor actor until the node stops.
func (pl *Placer) Supervise() {
	limits := supervisor.DefaultLimits.WithRebuildRate(pl.RebuildBytesPerSecond)
	limits.MaxLargeRestores = pl.MaxLargeRestores

	node := supervisorNode{Node: pl.nodeCtx, placer: pl}
	actor, err := supervisor.Spawn(pl.Host, node, limits, pl.nodeCtx.Log)
	if err != nil {
		pl.nodeCtx.FatalUnlessStopping(err)
		return
	}

	pl.supervisor.Store(actor)
	pl.nodeCtx.Every(supervisor.TickInterval, func(time.Time) { actor.Tick() })
	actors.AwaitAll(pl.nodeCtx, actor.Stop)
}

// supervisorNode implements supervisor.Node.
type supervisorNode struct {
	*nodectx.Node
	placer *Placer
}

func (n supervisorNode) AcceptsNewPartitions(id metadata.NodeID) bool {
	return !n.placer.Leaders.IsIneligible(id)
}

func (n supervisorNode) AcceptsRestores(id metadata.NodeID) bool {
	health := n.Health().Of(id)

	// A working connection is not enough. A move to an impaired or fenced node could replace a
	// healthy replica with one on a failing disk.
	return health.CanLead() && !n.placer.Space.IsLow(id)
}

func (n supervisorNode) AcceptsMoves(id metadata.NodeID) bool {
	stable := id == n.ID || n.Health().Of(id).UpFor >= minUptimeForMoves
	return stable && n.AcceptsRestores(id)
}

func (n supervisorNode) InternalReplicationFactor() int {
	return int(n.Setting("offsets.topic.replication.factor").Int())
}

func (n supervisorNode) Reports() []supervisor.Report { return n.placer.collectMoveReports() }

func (n supervisorNode) Commit(c metadata.Command) (metadata.Result, error) {
	ctx, cancel := n.Timeout(n.Context, nodectx.CommandTimeout)
	defer cancel()
	return n.placer.Metadata.Submit(ctx, c)
}

// collectMoveReports collects the reports of this node and all connected peers.
func (pl *Placer) collectMoveReports() []supervisor.Report {
	local, _ := pl.handleMoves(pl.nodeCtx.ID, rpc.Empty{})
	byPeer := nodectx.QueryPeers(pl.nodeCtx, pl.nodeCtx.ID, func(peer metadata.NodeID) []supervisor.Report {
		ctx, end := pl.movesTimeouts.Begin(pl.nodeCtx.Context, pl.nodeCtx, peer, movesTimeout)
		defer end()

		reports, err := movesRPC.Call(ctx, pl.nodeCtx.Transport, peer, rpc.Empty{})
		if err != nil {
			return nil
		}
		return reports
	})
	return append(local, slices.Concat(byPeer...)...)
}

// movesRPC requests the sizes and the progress of the Raft groups that a node leads.
var movesRPC = rpc.Method[rpc.Empty, []supervisor.Report]{Name: "moves"}

// handleMoves reports the size of each locally led Raft group, and the progress of its followers
// and membership changes. It reads only published state, so it wakes no replica.
func (pl *Placer) handleMoves(metadata.NodeID, rpc.Empty) ([]supervisor.Report, error) {
	reports := []supervisor.Report{}
	for _, ref := range pl.Replicas.All() {
		view := ref.View()
		if view.Leader != ref.Replica {
			continue
		}

		// A new leader may not have applied its log yet, so it could understate the size. It
		// reports only if a follower is catching up, because it may not be able to commit until
		// that ends.
		status := ref.Status()
		isCatchingUp := func(f replica.FollowerStatus) bool { return f.Received > 0 && f.MissingBytes > 0 }
		if !status.Established && !slices.ContainsFunc(status.Followers, isCatchingUp) {
			continue
		}

		r := supervisor.Report{
			RaftGroup: ref.RaftGroup,
			Bytes:     ref.Bytes(),
			Written:   status.WrittenBytes,
			Matches:   reportedMatches(status.Followers, ref.Members(), view.Readers),
		}
		if g := ref.Membership(); g != nil && g.IsLeader {
			r.WaitReason = g.WaitReason
			r.RejectedChanges = g.RejectedChanges
		}
		reports = append(reports, r)
	}
	return reports, nil
}

// reportedMatches returns the value of Report.Matches, which is empty for a healthy partition.
func reportedMatches(
	followers []replica.FollowerStatus, members replica.Members, readable []storage.ReplicaID,
) (all []supervisor.Match) {
	for _, f := range followers {
		isPending := slices.ContainsFunc(members, func(m replica.Member) bool {
			return m.Replica == f.Replica && m.Pending
		})
		isInSync := f.InSync || (f.Learner && slices.Contains(readable, f.Replica))
		isLagging := f.Lag > 0 && !isInSync

		if isPending || isLagging || f.Received == 0 {
			all = append(all, supervisor.Match{
				Replica: f.Replica, Upto: f.Received, MissingBytes: f.MissingBytes, InSync: isInSync,
			})
		}
	}
	return all
}

// RecoveringNodes returns the progress of the catch-ups and rebuilds, or nil unless this node is
// the metadata leader.
func (pl *Placer) RecoveringNodes() []backlog.Recovery {
	s, err := pl.handlePlan(pl.nodeCtx.ID, rpc.Empty{})
	if err != nil {
		return nil
	}
	return s.Recovering
}

// planRPC requests the supervisor's status from the metadata leader.
var planRPC = rpc.Method[rpc.Empty, supervisor.Status]{Name: "plan"}

func (pl *Placer) handlePlan(metadata.NodeID, rpc.Empty) (supervisor.Status, error) {
	var s *supervisor.Status
	if actor := pl.supervisor.Load(); actor != nil {
		s = actor.Status()
	}

	if s == nil {
		return supervisor.Status{},
			errors.New("this node is not the metadata leader or was only just elected: retry the request")
	}
	return *s, nil
}
