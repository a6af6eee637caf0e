package node

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/backup/manager"
	"github.com/troupe-mq/troupe/actors/component/clustertime"
	"github.com/troupe-mq/troupe/actors/component/metaclient"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/actors/node/internal/controller"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/liveness"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/sharemgr"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/node/internal/trafficmon"
	"github.com/troupe-mq/troupe/actors/node/internal/txnmgr"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/memshare"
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
	watchdog  coordinator.Watchdog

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
	recreator    *controller.Recreator
	mirrors      *mirror.Service
	logMgr       *logmgr.Manager
	security     *authn.Security
	server       Server
	handlers     *handler.Table
	producers    *replica.ProducerLimiter
	observer     *status.Observer
}

// newNode constructs a node and its components without contacting peers or accepting clients.
func newNode(env Env, c Config) (*Node, error) {
	if c.Logger == nil || c.Fatal == nil || len(c.Listeners) == 0 {
		return nil, errors.New("node: Config requires Logger, Fatal and at least one listener")
	}

	// An embedded broker bypasses the checks of the command, so reject invalid settings here,
	// before the store is opened.
	static, err := configdef.ParseBroker(kafkaSettings(c))
	if err != nil {
		return nil, fmt.Errorf("node: invalid configuration: %w", err)
	}
	c.Settings = make(map[string]string, len(static))
	for name, v := range static {
		c.Settings[name] = v.Text()
	}

	nodeCtx := nodectx.New(nodectx.Options{
		ID: c.ID, Runtime: env.Runtime, Log: c.Logger, Peers: c.Peers, Fatal: c.Fatal,
		Config:          metadata.LocalConfig{Node: c.ID, Static: static, Memory: c.Memory},
		PropagatePanics: env.PropagatePanics, ProfileLabels: c.ProfileLabels,
	})

	// The components receive ReportFatal instead of the caller's function, which may return without
	// stopping anything. ReportFatal also cancels the node context.
	c.Fatal = nodeCtx.ReportFatal
	rpcs := rpc.NewRegistry(nodeCtx)

	b := &builder{
		services:  &services{nodeCtx: nodeCtx, config: c, rpcs: rpcs},
		lifecycle: &lifecycle{nodeCtx: nodeCtx, rpcs: rpcs},
		env:       env,
		ready:     make(chan struct{}),
	}
	if !env.PropagatePanics {
		b.lifecycle.closeTimeout = closeTimeoutAfterPanic
	}

	return b.build()
}

func (b *builder) build() (*Node, error) {
	for _, step := range []struct {
		name string // labels the goroutines that the step starts
		run  func() error
	}{
		{"services", b.initServices},
		{"object store", b.openTieredStorage},
		{"store", b.openStore},
		{"membership", b.initMembership},
		{"peer transport", b.openTransport},
		{"archiver", withoutError(b.initArchiver)},
		{"coordinators", b.openCoordinators},
		{"replica manager", b.initManagers},
		{"recovery", withoutError(b.initRecreator)},
		{"schema registry", withoutError(b.initRegistry)},
		{"Kafka server", b.openServer},
		{"traffic", withoutError(b.initTrafficMonitor)},
		{"status", withoutError(b.initObserver)},
		{"controller", withoutError(b.initController)},
		{"startup checks", b.runBeforeStart},
	} {
		if err := b.nodeCtx.RunAs(step.name, step.run); err != nil {
			return nil, errors.Join(err, b.lifecycle.close())
		}
	}

	return &Node{
		State:     b.cluster(),
		Monitor:   b.observer,
		Admin:     b.admin,
		local:     b.services,
		lifecycle: b.lifecycle,
		receiver:  b.receiver(),
		server:    b.server,
		security:  b.security,
		backups:   b.backups,
		mirrors:   b.mirrors,
		replicas:  b.replicaMgr,
		store:     b.replicaMgr.Store(),
		stages:    &b.stages,
		ready:     b.ready,
	}, nil
}

func (b *builder) initController() {
	b.admin = controller.New(b.nodeCtx, controller.Options{
		Metadata: b.meta, Placer: b.placer, Leaders: b.leaders, ReplicaMgr: b.replicaMgr, Quorums: b.LeaderClient,
		Recreator: b.recreator, Membership: b.members, Reports: b.observer,
	})
}

func (b *builder) runBeforeStart() error {
	if b.config.BeforeStart == nil {
		return nil
	}
	return b.config.BeforeStart(b.members.StoredImage)
}

func (b *builder) register(c component) { b.lifecycle.register(c) }

func (b *builder) receiver() receiver {
	return receiver{services: b.services, liveness: b.liveness, replicaMgr: b.replicaMgr, observer: b.observer}
}

func (b *builder) cluster() handler.Cluster {
	return cluster{services: b.services, transactions: b.transactions, replicaMgr: b.replicaMgr, security: b.security}
}

// initServices creates the services that depend on no other component.
func (b *builder) initServices() error {
	guard, err := newACLGuard(b.nodeCtx)
	if err != nil {
		return err
	}

	b.guard = guard
	b.replicas = &replicamgr.Replicas{}
	b.quotas = quota.NewManager()
	b.trafficTable = traffic.NewTable(maxTrafficRows(b.config.Memory), b.nodeCtx.Now)
	b.producers = replica.NewProducerLimiter(maxProducers(b.config.Memory))
	b.clientMetrics = clientmetrics.NewManager(b.config.ClientMetrics, &b.counters)

	b.meta = metaclient.New(b.nodeCtx, memshare.Proposals.Of(b.config.Memory), b.MaxReplicasPerNode())
	b.register(component{name: "metadata client", rpcs: b.meta.RegisterRPCs})
	b.clock = clustertime.New(b.nodeCtx)
	b.register(component{name: "cluster clock", rpcs: b.clock.RegisterRPCs})

	b.host = b.env.Host(actors.Options{Logger: b.nodeCtx.Log, Fatal: b.onActorPanic})
	b.register(component{name: "actor system", close: withoutError(b.host.Shutdown)})
	return nil
}

// openUsableStore opens the store, after replacing it with an empty one if it is unreadable or
// displaced.
func (b *builder) openUsableStore() (storage.Store, error) {
	store, err := b.env.Store(b.config)

	// A write failure during open is fatal and stops the node. The resulting error is no evidence
	// of corruption, so the store must not be quarantined in that case.
	var unreadable *storage.UnreadableError
	if errors.As(err, &unreadable) && !b.nodeCtx.Stopped() {
		replace := func(initial storage.Node) (string, error) {
			return b.env.QuarantineStore(b.config, unreadable.Cause, initial)
		}
		err = membership.QuarantineStore(b.nodeCtx, b.config.Dir, b.config.seeds(), unreadable, replace)
		if err == nil {
			store, err = b.env.Store(b.config)
		}
	}
	if err != nil {
		return nil, err
	}

	id, _ := store.Node() // LoadIdentity reports an unreadable record and a wrong node ID.
	if id.Displacement == nil || id.NodeID != b.nodeCtx.ID {
		return store, nil
	}

	err = membership.DisplaceStore(b.nodeCtx, id, func(cause error, initial storage.Node) (string, error) {
		if err := store.Close(); err != nil {
			return "", err
		}
		return b.env.QuarantineStore(b.config, cause, initial)
	})
	if err != nil {
		return nil, err
	}
	return b.env.Store(b.config)
}

func (b *builder) openStore() error {
	store, err := b.openUsableStore()
	if err != nil {
		return err
	}

	b.store = store
	b.register(component{name: "store", close: store.Close})
	for r, cause := range store.SuspectReplicas() {
		b.nodeCtx.Log.Error("local replica failed its integrity check and stays out of service",
			"replica", r, "error", cause)
	}

	b.writer = b.env.Writer(store, groupcommit.Options{
		MaxBulkGroupBytes: memshare.Bulk.Of(b.config.Memory),

		Fatal:          b.config.Fatal,
		Stages:         &b.stages,
		StallThreshold: b.config.Disk.SlowSync,
		OnStall:        func(s groupcommit.Stall) { logmgr.LogStall(b.nodeCtx.Log, s) },
	})
	b.register(component{name: "group commit writer", close: withoutError(b.writer.Close)})

	b.space = logmgr.NewSpaceMonitor(b.nodeCtx, logmgr.SpaceOptions{
		Disk:   b.config.Disk,
		Dir:    b.config.Dir,
		Store:  store,
		Writer: b.writer,
	})
	b.register(component{
		name: "disk monitor", rpcs: b.space.RegisterRPCs, run: tasks{b.space.Run, b.space.MaintainBallast},
	})
	return nil
}

// onActorPanic fails the node, because the actor's state is lost and its pending operations cannot
// complete.
func (b *builder) onActorPanic(actor string, cause any, stack []byte) {
	b.config.Fatal(&panics.Error{Component: "actor " + actor, Value: cause, Stack: stack})
}

// initMembership creates the components that track and place nodes and leaders, and loads or creates
// the node's identity on disk.
func (b *builder) initMembership() error {
	b.leaders = leadership.New(b.nodeCtx, b.replicas, b.space)
	b.register(component{
		name: "leadership", rpcs: b.leaders.RegisterRPCs,
		run: tasks{b.leaders.RunGossip}, runAsMember: tasks{b.leaders.RunBalancer},
	})

	b.LeaderClient = status.NewLeaderClient(b.nodeCtx, b.leaders, b.replicas)
	b.register(component{name: "leader client", rpcs: b.LeaderClient.RegisterRPCs})

	b.placer = controller.NewPlacer(b.nodeCtx, controller.PlacerOptions{
		Host: b.host, Metadata: b.meta, Leaders: b.leaders, Replicas: b.replicas, Space: b.space,
		RebuildBytesPerSecond: cmp.Or(b.config.RebuildBytesPerSecond, replicamgr.DefaultRebuildBytesPerSecond),
		MaxLargeRestores:      b.config.concurrency().largeRestores,
	})
	b.register(component{name: "supervisor", rpcs: b.placer.RegisterRPCs, runAsMember: tasks{b.placer.Supervise}})

	b.members = membership.New(b.nodeCtx, membership.Options{
		Join:     b.config.seeds(),
		Dir:      b.config.Dir,
		Disk:     b.store,
		Space:    b.space,
		Leaders:  b.leaders,
		Replicas: b.replicas,
		Writer:   b.writer,
		Metadata: b.meta,

		ErasureDeadline:  b.config.Disk.ErasureDeadline,
		ClaimBootstrap:   b.config.ClaimBootstrap,
		DisableBootstrap: b.config.DisableBootstrap,
		WatchCallers:     b.config.WatchCallers,
		HasFixedPort:     hasFixedPort(b.config.Control.Listen),
		AutoReplaceDisk:  b.config.AutoReplaceDisk,
		ReadRestores:     b.env.ReadRestores,
		WriteRestores:    b.env.WriteRestores,

		// The controller is created later, but before the node serves any request.
		LastCopyImpact: func(id metadata.NodeID) []string { return b.admin.LastCopyImpact(id) },
	})
	b.register(component{
		name: "membership", rpcs: b.members.RegisterRPCs,
		run:         tasks{b.join, b.members.PruneQuarantinedStores, b.members.SendRunReports},
		runAsMember: tasks{b.members.WatchForRemoval, b.members.MarkIDsSkipped},
	})

	b.initLiveness()
	return b.members.LoadIdentity()
}

func (b *builder) initLiveness() {
	probeDisk := b.env.ProbeDisk
	if probeDisk == nil {
		probeDisk = b.members.RewriteRecord
	}

	b.liveness = liveness.New(b.nodeCtx, liveness.Options{
		Writer: b.writer, Leaders: b.leaders, Metadata: b.meta, ProbeDisk: probeDisk, Overloaded: b.isOverloaded,
		LocalFault:    b.describeStuckCoordinators,
		Rejection:     func() nodehealth.Rejection { return b.observer.Rejection() }, // created later
		OnPeerChange:  func(id metadata.NodeID, s nodehealth.Status) { b.receiver().onPeerHealthChange(id, s) },
		TimerLateness: &b.stages.TimerLateness,
	})
	b.register(component{
		name: "liveness", rpcs: b.liveness.RegisterRPCs,
		run: tasks{b.liveness.Run}, runAsMember: tasks{b.liveness.ProbeMetadata},
	})
}

// join bootstraps or joins the cluster, opens the metadata replica and starts the remaining tasks.
func (b *builder) join() {
	err := b.members.Start()
	if err == nil {
		err = b.replicaMgr.OpenMeta()
	}
	if err != nil {
		b.nodeCtx.FatalUnlessStopping(err)
		return
	}

	b.lifecycle.startAsMember()
}

func (b *builder) openTransport() error {
	tr, err := b.env.Transport(transport.Options{
		Self:        b.nodeCtx.ID,
		Incarnation: b.nodeCtx.Identity().Incarnation,
		Build:       b.config.Version,
		Listen:      transport.Address{Control: b.config.Control.Listen, Bulk: b.config.Bulk.Listen},
		Advertised:  transport.Address{Control: b.config.Control.Advertised, Bulk: b.config.Bulk.Advertised},
		Window:      b.windowBytes(),
		IsBusy:      b.IsWriteBacklogFull,
		Logger:      b.nodeCtx.Log,
		Fatal:       b.config.Fatal,
		Origin:      b.nodeCtx.StartTime,
		Security:    b.config.Security,
		Callers:     b.members.CallerWatch(),
		Copies:      b.members,
	})
	if err != nil {
		return fmt.Errorf("create peer transport: %w", err)
	}

	b.nodeCtx.Transport = tr
	b.register(component{name: "peer transport", close: withoutError(tr.Stop)})
	// Replicas stop after the coordinators, which use them, and before the transport.
	b.register(component{name: "replicas", close: withoutError(func() { b.replicas.Stop(b.nodeCtx) })})
	return nil
}

// initManagers creates the components that manage the local replicas and their logs.
func (b *builder) initManagers() (err error) {
	b.replicaMgr, err = replicamgr.New(b.nodeCtx, b.replicas, replicamgr.Options{
		Disk:         b.store,
		Writer:       b.writer,
		Host:         b.host,
		Leaders:      b.leaders,
		Coordinators: coordinators{groups: b.groups, transactions: b.transactions, shares: b.shares},
		Space:        b.space,
		Membership:   b.members,
		Metadata:     b.meta,
		DamageFile:   b.env.File(b.config, replicamgr.DamageFileName),
		Replica: replica.Options{
			Downloads:     &replica.DownloadBudget{Bytes: memshare.Bulk.Of(b.config.Memory)},
			FollowerCache: &replica.CacheBudget{Bytes: memshare.FollowerCache.Of(b.config.Memory)},
			Unwritten:     &replica.CacheBudget{Bytes: b.config.maxUnwrittenBytes()},
			Limits:        b.raftLimits(),
			Stages:        &b.stages,
			Producers:     b.producers,
			Metrics:       &b.meters,
			Tracer:        b.config.Tracer,
			VerifyTxn:     b.transactions.Join,

			RemoteCache:  b.tiered.cache,
			AnnouncedISR: b.leaders.AnnouncedISR,
			IsDiskFull:   b.space.IsPeerFull,
			RackOf:       b.rackOf,
		},
		Memory:                b,
		RebuildBytesPerSecond: b.config.RebuildBytesPerSecond,
		LeaderOf:              b.leaderNode,
	})
	if err != nil {
		return err
	}

	b.register(component{
		name: "replica manager", rpcs: b.replicaMgr.RegisterRPCs,
		run: tasks{b.replicaMgr.RunTicker, b.replicaMgr.TrackDamage},
		runAsMember: tasks{
			b.replicaMgr.Reconcile, b.replicaMgr.ReplaceLost, b.replicaMgr.ReportMembershipChanges,
			b.replicaMgr.ServeMemberRefreshes,
		},
	})

	if checker, ok := b.store.(storage.IndexChecker); ok {
		reportCorruptions := func() { b.replicaMgr.ReportIndexCorruptions(checker) }
		b.register(component{name: "index check", run: tasks{reportCorruptions}})
	}

	b.backups = b.newBackupManager()
	b.register(component{name: "backups", rpcs: b.backups.RegisterRPCs, runAsMember: tasks{b.backups.Run}})

	b.mirrors = b.newMirrorService()
	b.register(component{name: "mirrors", rpcs: b.mirrors.RegisterRPCs, runAsMember: tasks{b.mirrors.Run}})

	b.logMgr = logmgr.New(b.nodeCtx, logmgr.Options{
		Metadata:          b.meta,
		Clock:             b.clock,
		Membership:        b.members,
		Backups:           b.backups,
		Replicas:          b.replicas,
		Space:             b.space,
		Disk:              b.store,
		Store:             b.replicaMgr.RetryingStore(),
		ScratchDir:        b.scratchDir(),
		Scrub:             b.config.Scrub,
		Damaged:           b.replicaMgr.DamagedAtStart(),
		ErasureDeadline:   b.config.Disk.ErasureDeadline,
		MaxCompactionKeys: b.config.maxCompactionKeys(),

		MaxUserCompactions: b.config.concurrency().userCompactions,
	})
	b.register(component{
		name:        "log manager",
		runAsMember: tasks{b.logMgr.RunRetention, b.logMgr.RunCompaction, b.logMgr.RunErasure, b.logMgr.RunScrubber},
	})
	return nil
}

// tlsListeners returns the names of the Kafka listeners that use TLS.
func (b *builder) tlsListeners() (names []string) {
	for _, l := range b.config.Listeners {
		if secured := b.security.Listener(l.Name); secured != nil && secured.Protocol.TLS() {
			names = append(names, l.Name)
		}
	}
	return names
}

func (b *builder) initTrafficMonitor() {
	b.trafficMon = trafficmon.New(b.nodeCtx, trafficmon.Options{
		Table: b.trafficTable, RPCs: b.rpcs, Replicas: b.replicas.All, InSync: b.leaders.InSync,
		Clients: b.server.Clients, Usage: b.store.Usage, Reserve: b.space.Reserve, LastGrowth: b.LeaderClient.LastGrowth,
	})
	b.register(component{name: "traffic", rpcs: b.trafficMon.RegisterRPCs, runAsMember: tasks{b.trafficMon.Run}})
}

func (b *builder) initObserver() {
	b.observer = status.New(b.nodeCtx, status.Options{
		LeaderClient:  b.LeaderClient,
		Workers:       []status.BackgroundWorker{b.logMgr, b.leaders, b.placer},
		Supervisor:    b.placer,
		Server:        b.server,
		Handlers:      b.handlers,
		Listeners:     b.security,
		TLSListeners:  b.tlsListeners(),
		StartupFile:   b.config.StartupFile,
		Mirrors:       b.mirrors,
		Registry:      b.services,
		Version:       b.config.Version,
		Leaders:       b.leaders,
		ReplicaMgr:    b.replicaMgr,
		Replicas:      b.replicas,
		Space:         b.space,
		LogMgr:        b.logMgr,
		Writer:        b.writer,
		Backups:       b.backups,
		Groups:        b.groups,
		Watchdog:      &b.watchdog,
		Transactions:  b.transactions,
		Shares:        b.shares,
		Tiering:       b.tiered.stats,
		Quotas:        b.quotas,
		Traffic:       b.trafficTable,
		Pools:         b.newPoolMonitor(),
		ClientMetrics: b.clientMetrics,
		Disk:          b.store,
		InFlight:      &b.counters,
		Meters:        &b.meters,
		Stages:        &b.stages,
		Ready:         b.ready,
		Membership:    b.members,
		HistoryStore:  b.config.History,
		TraceBuffer:   b.config.TraceBuffer,

		MaxLagSampleBytes: memshare.LagSample.Of(b.config.Memory),
		ArrivalsDir:       b.scratchDir(),
	})

	b.register(component{
		name: "status", rpcs: b.observer.RegisterRPCs,
		runAsMember: tasks{
			b.observer.WatchStalls, b.observer.WatchOutOfService, b.observer.RunSampler, b.observer.TrackArrivals,
			b.observer.CopyPeerTimes,
		},
	})
}
