package node

import (
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/internal/clustertime"
	"github.com/troupe-mq/troupe/actors/internal/metaclient"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/node/internal/controller"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/liveness"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/panics"
)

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
	n := &Node{
		nodeCtx: nodectx.New(nodectx.Options{
			ID: c.ID, Runtime: w.Runtime, Log: c.Logger, Peers: c.Peers, Fatal: c.Fatal,
			PropagatePanics: w.PropagatePanics, ProfileLabels: c.ProfileLabels,
			Config: metadata.LocalConfig{Node: c.ID, Static: static, Memory: c.Memory},
		}),
		config:    c,
		env:       w,
		replicas:  &replicamgr.Replicas{},
		producers: replica.NewProducerLimiter(maxProducers(c.Memory)),
		quotas:    quota.NewManager(),
		ready:     make(chan struct{}),
	}
	n.config.Fatal = n.nodeCtx.ReportFatal
	n.rpcs = rpc.NewRegistry(n.nodeCtx)
	n.meta = metaclient.New(n.nodeCtx, c.maxProposalBytes())
	n.clock = clustertime.New(n.nodeCtx)
	n.clientMetrics = clientmetrics.NewManager(c.ClientMetrics, &n.counters)
	n.mirrors = mirror.NewService(mirrorHost{n}, n.nodeCtx.Log, c.Memory/mirrorMemoryDivisor)
	for _, step := range []func() error{
		n.openTieredStorage,
		n.openStore, n.initMembership, n.openTransport, n.openCoordinators, n.initManagers, n.initAuthorizer,
		n.openServer,
	} {
		if err := step(); err != nil {
			return nil, errors.Join(err, n.close())
		}
	}
	n.registerRPCHandlers()
	return n, nil
}

func (n *Node) openStore() error {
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
	n.space = logmgr.NewSpaceMonitor(n.nodeCtx, logmgr.SpaceOptions{
		Disk:   n.config.Disk,
		Dir:    n.config.Dir,
		Store:  store,
		Writer: n.writer,
	})
	n.leaders = leadership.New(n.nodeCtx, n.replicas, n.space)
	n.liveness = liveness.New(n.nodeCtx, liveness.Options{
		Writer:    n.writer,
		ProbeDisk: n.probeDisk,
		Leaders:   n.leaders,
	})
	n.host = n.env.Host(actors.Options{Logger: n.nodeCtx.Log, Fatal: n.onActorPanic})
	return nil
}

// probeDisk performs one small synced write.
func (n *Node) probeDisk() {
	if n.env.ProbeDisk != nil {
		n.env.ProbeDisk()
		return
	}
	n.members.RewriteRecord()
}

// onActorPanic fails the node, because the actor's state is lost and its pending operations cannot
// complete.
func (n *Node) onActorPanic(actor string, cause any, stack []byte) {
	n.config.Fatal(&panics.Error{Component: "actor " + actor, Value: cause, Stack: stack})
}

// initMembership creates the membership manager and loads or creates the node's identity on disk.
func (n *Node) initMembership() error {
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
	return n.members.LoadIdentity()
}

func (n *Node) openTransport() error {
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
	return nil
}

// initManagers creates the controller, replica manager, log manager and status observer.
func (n *Node) initManagers() (err error) {
	n.replicaMgr, err = replicamgr.New(n.nodeCtx, n.replicas, replicamgr.Options{
		Disk:         n.store,
		Writer:       n.writer,
		Host:         n.host,
		Leaders:      n.leaders,
		Coordinators: coordinators{n},
		Space:        n.space,
		Membership:   n.members,
		Metadata:     n.meta,
		Replica: replica.Options{
			Limits:    n.raftLimits(),
			Stages:    &n.stages,
			Producers: n.producers,
			Metrics:   &n.meters,
			Tracer:    n.config.Tracer,
			VerifyTxn: n.transactions.Join,

			RemoteCache: n.tiered.cache,
		},
		CacheBytes:            n.cacheBytes,
		IsWriteBacklogFull:    n.isWriteBacklogFull,
		RebuildBytesPerSecond: n.config.RebuildBytesPerSecond,
	})
	if err != nil {
		return err
	}
	n.backups = n.newBackupManager()
	n.logMgr = logmgr.New(n.nodeCtx, logmgr.Options{
		Metadata:          n.meta,
		Clock:             n.clock,
		Membership:        n.members,
		Backups:           n.backups,
		Replicas:          n.replicas,
		Space:             n.space,
		Disk:              n.store,
		Store:             n.replicaMgr.RetryingStore(),
		Dir:               n.config.Dir,
		ScratchDir:        n.scratchDir(),
		Scrub:             n.config.Scrub,
		MaxCompactionKeys: n.config.maxCompactionKeys(),
	})
	n.observer = status.New(n.nodeCtx, status.Options{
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
	n.controller = controller.New(n.nodeCtx, controller.Options{
		Host:       n.host,
		Metadata:   n.meta,
		Leaders:    n.leaders,
		Replicas:   n.replicas,
		Space:      n.space,
		ReplicaMgr: n.replicaMgr,
		Quorums:    n.observer,
	})
	return nil
}

// initAuthorizer enables ACL enforcement if it is configured.
func (n *Node) initAuthorizer() error {
	s, enabled, err := authz.ReadSettings(n.Setting)
	if err != nil {
		return err
	}
	if enabled {
		n.guard = authz.NewRulesCache(s)
	}
	return nil
}
