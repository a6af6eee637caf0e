package node

import (
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/backup/manager"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/internal/clustertime"
	"github.com/troupe-mq/troupe/actors/internal/metaclient"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/mirror"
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
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/panics"
)

// builder constructs a node's components in dependency order and registers them with its lifecycle.
// It holds the components that later steps need.
type builder struct {
	*services
	lifecycle *lifecycle
	env       Env
	stages    latency.Recorder
	meters    replica.Metrics
	ready     chan struct{}

	host         Host
	tiered       tieredStorage
	store        storage.Store
	writer       GroupCommitWriter
	liveness     *liveness.Monitor
	groups       *coordinator.Host[*group.Coordinator]
	transactions *txnmgr.Manager
	shares       *sharemgr.Manager
	replicaMgr   *replicamgr.Manager
	backups      *manager.Manager
	mirrors      *mirror.Service
	logMgr       *logmgr.Manager
	security     *authn.Security
	server       Server
	observer     *status.Observer
}

// newNode constructs a node and its components without contacting peers or accepting clients.
func newNode(w Env, c Config) (*Node, error) {
	if c.Logger == nil || c.Fatal == nil || len(c.Listeners) == 0 {
		return nil, errors.New("node: Config requires Logger, Fatal and at least one listener")
	}
	static, err := configdef.ParseBroker(kafkaSettings(c))
	if err != nil {
		return nil, fmt.Errorf("node: invalid configuration: %w", err)
	}
	c.Settings = make(map[string]string, len(static))
	for name, v := range static {
		c.Settings[name] = v.Text()
	}
	nodeCtx := nodectx.New(nodectx.Options{
		ID: c.ID, Runtime: w.Runtime, Log: c.Logger, Peers: c.Peers, Fatal: c.Fatal,
		Config:          metadata.LocalConfig{Node: c.ID, Static: static, Memory: c.Memory},
		PropagatePanics: w.PropagatePanics, ProfileLabels: c.ProfileLabels,
	})
	c.Fatal = nodeCtx.ReportFatal
	rpcs := rpc.NewRegistry(nodeCtx)
	n := &builder{
		services:  &services{nodeCtx: nodeCtx, config: c, rpcs: rpcs},
		lifecycle: &lifecycle{nodeCtx: nodeCtx, rpcs: rpcs},
		env:       w,
		ready:     make(chan struct{}),
	}
	if !w.PropagatePanics {
		n.lifecycle.closeTimeout = closeTimeoutAfterPanic
	}
	return n.build()
}

func (n *builder) build() (*Node, error) {
	for _, step := range []struct {
		name string // labels the goroutines that the step starts
		run  func() error
	}{
		{"services", n.initServices},
		{"object store", n.openTieredStorage},
		{"store", n.openStore},
		{"membership", n.initMembership},
		{"peer transport", n.openTransport},
		{"archiver", withoutError(n.initArchiver)},
		{"coordinators", n.openCoordinators},
		{"replica manager", n.initManagers},
		{"Kafka server", n.openServer},
		{"status", withoutError(n.initObserver)},
	} {
		if err := n.nodeCtx.RunAs(step.name, step.run); err != nil {
			return nil, errors.Join(err, n.lifecycle.close())
		}
	}
	return &Node{
		State:   n.cluster(),
		Monitor: n.observer,
		Admin: controller.New(n.nodeCtx, controller.Options{
			Metadata: n.meta, Placer: n.placer, Leaders: n.leaders, ReplicaMgr: n.replicaMgr, Quorums: n.LeaderClient,
		}),
		local:     n.services,
		lifecycle: n.lifecycle,
		receiver:  receiver{n.services, n.liveness, n.replicaMgr, n.observer},
		server:    n.server,
		security:  n.security,
		backups:   n.backups,
		mirrors:   n.mirrors,
		store:     n.replicaMgr.Store(),
		stages:    &n.stages,
		ready:     n.ready,
	}, nil
}

func (n *builder) register(c component) { n.lifecycle.register(c) }

func (n *builder) cluster() handler.Cluster { return cluster{n.services, n.transactions, n.replicaMgr} }

// initServices creates the services that depend on no other component.
func (n *builder) initServices() error {
	acls, enabled, err := authz.ReadSettings(n.Setting)
	if err != nil {
		return err
	}
	if enabled {
		n.guard = authz.NewRulesCache(acls)
	}
	n.replicas, n.quotas = &replicamgr.Replicas{}, quota.NewManager()
	n.clientMetrics = clientmetrics.NewManager(n.config.ClientMetrics, &n.counters)
	n.meta = metaclient.New(n.nodeCtx, n.config.maxProposalBytes())
	n.register(component{
		name: "metadata client", rpcs: n.meta.RegisterRPCs,
		runAsMember: tasks{n.meta.Monitor},
	})
	n.clock = clustertime.New(n.nodeCtx)
	n.register(component{name: "cluster clock", rpcs: n.clock.RegisterRPCs})
	n.host = n.env.Host(actors.Options{Logger: n.nodeCtx.Log, Fatal: n.onActorPanic})
	n.register(component{name: "actor system", close: withoutError(n.host.Shutdown)})
	return nil
}

func (n *builder) openStore() error {
	store, err := n.env.Store(n.config)
	// A write failure during open is fatal and stops the node. The resulting error is no evidence
	// of corruption, so the store must not be quarantined in that case.
	if u := (*storage.UnreadableError)(nil); errors.As(err, &u) && !n.nodeCtx.Stopped() {
		replace := func(initial storage.Node) (string, error) {
			return n.env.QuarantineStore(n.config, u.Cause, initial)
		}
		if err = membership.QuarantineStore(n.nodeCtx, n.config.Dir, n.config.Join, u, replace); err == nil {
			store, err = n.env.Store(n.config)
		}
	}
	if err != nil {
		return err
	}
	n.store = store
	n.register(component{name: "store", close: store.Close})
	for r, cause := range store.SuspectReplicas() {
		n.nodeCtx.Log.Error("local replica failed its integrity check and stays out of service",
			"replica", r, "error", cause)
	}
	n.writer = n.env.Writer(store, groupcommit.Options{
		Fatal:          n.config.Fatal,
		Stages:         &n.stages,
		StallThreshold: n.config.Disk.SlowSync,
		OnStall:        func(s groupcommit.Stall) { logmgr.LogStall(n.nodeCtx.Log, s) },
	})
	n.register(component{name: "group commit writer", close: withoutError(n.writer.Close)})
	n.space = logmgr.NewSpaceMonitor(n.nodeCtx, logmgr.SpaceOptions{
		Disk:   n.config.Disk,
		Dir:    n.config.Dir,
		Store:  store,
		Writer: n.writer,
	})
	n.register(component{
		name: "disk monitor", rpcs: n.space.RegisterRPCs, run: tasks{n.space.Run, n.space.MaintainBallast},
	})
	return nil
}

// onActorPanic fails the node, because the actor's state is lost and its pending operations cannot
// complete.
func (n *builder) onActorPanic(actor string, cause any, stack []byte) {
	n.config.Fatal(&panics.Error{Component: "actor " + actor, Value: cause, Stack: stack})
}

// initMembership creates the components that track and place nodes and leaders, and loads or creates
// the node's identity on disk.
func (n *builder) initMembership() error {
	n.leaders = leadership.New(n.nodeCtx, n.replicas, n.space)
	n.register(component{
		name: "leadership", rpcs: n.leaders.RegisterRPCs,
		run: tasks{n.leaders.RunGossip}, runAsMember: tasks{n.leaders.RunBalancer},
	})
	n.LeaderClient = status.NewLeaderClient(n.nodeCtx, n.leaders, n.replicas)
	n.register(component{name: "leader client", rpcs: n.LeaderClient.RegisterRPCs})
	n.placer = controller.NewPlacer(n.nodeCtx, controller.PlacerOptions{
		Host: n.host, Metadata: n.meta, Leaders: n.leaders, Replicas: n.replicas, Space: n.space,
	})
	n.register(component{name: "supervisor", rpcs: n.placer.RegisterRPCs, runAsMember: tasks{n.placer.Supervise}})
	n.members = membership.New(n.nodeCtx, membership.Options{
		Join:     n.config.Join,
		Dir:      n.config.Dir,
		Disk:     n.store,
		Space:    n.space,
		Leaders:  n.leaders,
		Replicas: n.replicas,
		Writer:   n.writer,
		Metadata: n.meta,
	})
	n.register(component{
		name: "membership", rpcs: n.members.RegisterRPCs,
		run:         tasks{n.join, n.members.PruneQuarantinedStores, n.members.SendRunReports},
		runAsMember: tasks{n.members.WatchForRemoval, n.members.MarkIDsSkipped},
	})
	probeDisk := n.env.ProbeDisk
	if probeDisk == nil {
		probeDisk = n.members.RewriteRecord
	}
	n.liveness = liveness.New(n.nodeCtx, liveness.Options{Writer: n.writer, Leaders: n.leaders, ProbeDisk: probeDisk})
	n.register(component{name: "liveness", rpcs: n.liveness.RegisterRPCs, runAsMember: tasks{n.liveness.Run}})
	return n.members.LoadIdentity()
}

// join bootstraps or joins the cluster, opens the metadata replica and starts the remaining tasks.
func (n *builder) join() {
	err := n.members.Start()
	if err == nil {
		err = n.replicaMgr.OpenMeta()
	}
	if err != nil {
		n.nodeCtx.FatalUnlessStopping(err)
		return
	}
	n.lifecycle.startAsMember()
}

func (n *builder) openTransport() error {
	tr, err := n.env.Transport(transport.Options{
		Self:        n.nodeCtx.ID,
		Incarnation: n.nodeCtx.Identity().Incarnation,
		Listen:      transport.Address{Control: n.config.Control.Listen, Bulk: n.config.Bulk.Listen},
		Advertised:  transport.Address{Control: n.config.Control.Advertised, Bulk: n.config.Bulk.Advertised},
		Window:      n.windowBytes(),
		Logger:      n.nodeCtx.Log,
		Fatal:       n.config.Fatal,
		Origin:      n.nodeCtx.StartTime,
		Security:    n.config.Security,
	})
	if err != nil {
		return fmt.Errorf("create peer transport: %w", err)
	}
	n.nodeCtx.Transport = tr
	n.register(component{name: "peer transport", close: withoutError(tr.Stop)})
	// Replicas stop after the coordinators, which use them, and before the transport.
	n.register(component{name: "replicas", close: withoutError(func() { n.replicas.Stop(n.nodeCtx) })})
	return nil
}

// initManagers creates the components that manage the local replicas and their logs.
func (n *builder) initManagers() (err error) {
	n.replicaMgr, err = replicamgr.New(n.nodeCtx, n.replicas, replicamgr.Options{
		Disk:         n.store,
		Writer:       n.writer,
		Host:         n.host,
		Leaders:      n.leaders,
		Coordinators: coordinators{n.groups, n.transactions, n.shares},
		Space:        n.space,
		Membership:   n.members,
		Metadata:     n.meta,
		Replica: replica.Options{
			Limits:    n.raftLimits(),
			Stages:    &n.stages,
			Producers: replica.NewProducerLimiter(maxProducers(n.config.Memory)),
			Metrics:   &n.meters,
			Tracer:    n.config.Tracer,
			VerifyTxn: n.transactions.Join,

			RemoteCache: n.tiered.cache,
		},
		Memory:                n,
		RebuildBytesPerSecond: n.config.RebuildBytesPerSecond,
	})
	if err != nil {
		return err
	}
	n.register(component{
		name: "replica manager", rpcs: n.replicaMgr.RegisterRPCs,
		run: tasks{n.replicaMgr.RunTicker},
		runAsMember: tasks{
			n.replicaMgr.Reconcile, n.replicaMgr.ReplaceLost, n.replicaMgr.ReportMembershipChanges,
			n.replicaMgr.ServeMemberRefreshes,
		},
	})
	n.backups = n.newBackupManager()
	n.register(component{name: "backups", rpcs: n.backups.RegisterRPCs, runAsMember: tasks{n.backups.Run}})
	n.mirrors = n.newMirrorService()
	n.register(component{name: "mirrors", rpcs: n.mirrors.RegisterRPCs, runAsMember: tasks{n.mirrors.Run}})
	n.logMgr = logmgr.New(n.nodeCtx, logmgr.Options{
		Metadata:          n.meta,
		Clock:             n.clock,
		Membership:        n.members,
		Backups:           n.backups,
		Replicas:          n.replicas,
		Space:             n.space,
		Disk:              n.store,
		Store:             n.replicaMgr.RetryingStore(),
		ScratchDir:        n.scratchDir(),
		Scrub:             n.config.Scrub,
		MaxCompactionKeys: n.config.maxCompactionKeys(),
	})
	n.register(component{
		name: "log manager", runAsMember: tasks{n.logMgr.RunRetention, n.logMgr.RunCompaction, n.logMgr.RunScrubber},
	})
	return nil
}

func (n *builder) initObserver() {
	n.observer = status.New(n.nodeCtx, status.Options{
		LeaderClient:  n.LeaderClient,
		Server:        n.server,
		Mirrors:       n.mirrors,
		Version:       n.config.Version,
		Leaders:       n.leaders,
		ReplicaMgr:    n.replicaMgr,
		Replicas:      n.replicas,
		Space:         n.space,
		LogMgr:        n.logMgr,
		Writer:        n.writer,
		Backups:       n.backups,
		Groups:        n.groups,
		Transactions:  n.transactions,
		Shares:        n.shares,
		Tiering:       n.tiered.stats,
		Quotas:        n.quotas,
		ClientMetrics: n.clientMetrics,
		Disk:          n.store,
		InFlight:      &n.counters,
		Meters:        &n.meters,
		Stages:        &n.stages,
		Ready:         n.ready,
		Membership:    n.members,
		HistoryStore:  n.config.History,
	})
	n.register(component{
		name: "status", rpcs: n.observer.RegisterRPCs,
		runAsMember: tasks{n.observer.WatchStalls, n.observer.WatchOutOfService, n.observer.RecordHistory},
	})
}
