package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/internal/clustertime"
	"github.com/troupe-mq/troupe/actors/internal/metaclient"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/node/internal/backupmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/controller"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/liveness"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/sharemgr"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/node/internal/txnmgr"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/storage"
)

// Node is a running broker node: its store, group commit writer, peer transport, replicas and Kafka
// server. All methods are safe for concurrent use.
type Node struct {
	nodeCtx  *nodectx.Node
	config   Config
	stages   latency.Recorder
	meters   replica.Metrics
	counters inflight.Counters

	env           Env
	store         storage.Store
	writer        GroupCommitWriter
	host          Host
	groups        *coordinator.Host[*group.Coordinator]
	transactions  *txnmgr.Manager
	shares        *sharemgr.Manager
	server        Server
	guard         *authz.RulesCache // nil if authorization is disabled
	security      *authn.Security   // client authentication
	quotas        *quota.Manager
	clientMetrics *clientmetrics.Manager // KIP-714 client telemetry

	leaders    *leadership.Manager
	rpcs       *rpc.Registry
	mirrors    *mirror.Service
	members    *membership.Manager
	replicaMgr *replicamgr.Manager
	replicas   *replicamgr.Replicas
	backups    *backupmgr.Manager
	observer   *status.Observer
	space      *logmgr.SpaceMonitor
	controller *controller.Controller
	tiered     tieredStorage
	logMgr     *logmgr.Manager
	producers  *replica.ProducerLimiter
	liveness   *liveness.Monitor
	meta       *metaclient.Client
	clock      *clustertime.Clock

	ready chan struct{}
}

// Start opens the data directory, binds the listeners and begins to bootstrap or rejoin the
// cluster. It returns once the node accepts peer connections. Use Ready to wait until it serves
// clients.
func Start(c Config) (*Node, error) { return StartWithEnv(DefaultEnv(), c) }

// StartWithEnv is like Start but runs in the given environment, such as the simulator.
func StartWithEnv(w Env, c Config) (*Node, error) {
	n, err := newNode(w, c)
	if err != nil {
		return nil, err
	}
	if err := n.nodeCtx.Transport.Start(receiver{n}); err != nil {
		return nil, errors.Join(fmt.Errorf("listen for the other nodes: %w", err), n.close())
	}
	n.nodeCtx.SetRegistration(n.registration())
	for _, id := range n.nodeCtx.ConfiguredPeers() {
		n.nodeCtx.Transport.SetPeer(id, c.Peers[id])
	}
	n.nodeCtx.StartTask(n.run)
	n.nodeCtx.StartTask(n.replicaMgr.RunTicker)
	n.nodeCtx.StartTask(n.leaders.RunGossip)
	n.nodeCtx.StartTask(n.space.Run)
	n.nodeCtx.StartTask(n.space.MaintainBallast)
	n.nodeCtx.StartTask(n.members.PruneQuarantinedStores)
	n.nodeCtx.StartTask(func() { n.security.Watch(n.nodeCtx.Context, n.nodeCtx) })
	n.nodeCtx.StartTask(n.members.SendRunReports)
	return n, nil
}

// run joins the cluster, starts the background tasks, and reconciles the local replicas with the
// metadata until shutdown.
func (n *Node) run() {
	err := n.members.Start()
	if err == nil {
		err = n.replicaMgr.OpenMeta()
	}
	if err != nil {
		n.nodeCtx.FatalUnlessStopping(err)
		return
	}
	for _, f := range []func(){
		n.serve, n.members.PreventDowngrade, n.bootstrapUsers, n.expireTokens, n.leaders.RunBalancer,
		n.replicaMgr.ReplaceLost, n.replicaMgr.ReportMembershipChanges, n.replicaMgr.ServeMemberRefreshes,
		n.members.WatchForRemoval, n.controller.Supervise, n.logMgr.RunRetention, n.logMgr.RunCompaction,
		n.observer.WatchStalls, n.observer.WatchOutOfService, n.logMgr.RunScrubber, n.transactions.RunCoordinators,
		n.runGroupCoordinators, n.members.MarkIDsSkipped, n.observer.RecordHistory,
	} {
		n.nodeCtx.StartTask(f)
	}
	n.nodeCtx.StartTask(n.runMirrors)
	n.nodeCtx.StartTask(n.backups.Run)
	n.nodeCtx.StartTask(func() { n.meta.Monitor(n.members.TakeCommitBound) })
	n.nodeCtx.StartTask(n.tiered.archiver.Run)
	n.nodeCtx.StartTask(n.liveness.Run)
	n.replicaMgr.Reconcile()
}

// serve registers the node in the cluster metadata and then accepts clients.
func (n *Node) serve() {
	if !n.members.Register() {
		return
	}
	n.warnMalformedSettings()
	n.warnIgnoredSettings()
	n.nodeCtx.Log.Info("node started", "event", "node.started", "version", n.config.Version,
		"cluster_id", n.Image().ClusterID, "elapsed", n.nodeCtx.Now().Sub(n.nodeCtx.StartTime))
	n.server.Start()
	close(n.ready)
	n.replicaMgr.ScheduleOrphanCleanup()
	n.members.MaintainRegistration()
}

// Ready returns a channel that is closed once the node is a cluster member, knows the leader of the
// metadata Raft group and serves clients.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Removed is closed when the running node is removed from the cluster. The caller should stop the
// node and need not restart it.
func (n *Node) Removed() <-chan struct{} { return n.members.Removed() }

// AwaitBootstrap implements topicadmin.Cluster.
func (n *Node) AwaitBootstrap(ctx context.Context) error { return n.members.AwaitFormed(ctx) }

// Stages returns the cumulative latency of produce requests by stage.
func (n *Node) Stages() latency.Snapshot { return n.stages.Read() }

// Clients returns up to limit client connections that match filter. See server.Server.
func (n *Node) Clients(filter string, limit int) []server.Client {
	return n.server.Clients(filter, limit)
}

// Fail reports an unrecoverable error that was detected outside the node. See Config.Fatal.
func (n *Node) Fail(err error) { n.nodeCtx.ReportFatal(err) }

// Stop shuts down client connections, replicas, the group commit writer and the store, in that
// order. Call Drain first to transfer leaderships.
func (n *Node) Stop() error {
	n.nodeCtx.Stop()
	return n.close()
}

func (n *Node) close() error {
	n.nodeCtx.Stop()
	var errs []error
	if n.server != nil {
		errs = append(errs, n.server.Close())
	}
	n.nodeCtx.WaitForTasks()
	if n.groups != nil {
		n.groups.Close()
	}
	if n.transactions != nil {
		n.transactions.Close()
	}
	if n.shares != nil {
		n.shares.Close()
	}
	n.replicas.Stop(n.nodeCtx)
	if n.nodeCtx.Transport != nil {
		n.nodeCtx.Transport.Stop()
	}
	if n.host != nil {
		n.host.Shutdown()
	}
	if n.writer != nil {
		n.writer.Close()
	}
	if n.tiered.bucket != nil {
		errs = append(errs, n.tiered.bucket.Close())
	}
	if n.store != nil {
		errs = append(errs, n.store.Close())
	}
	return errors.Join(errs...)
}
