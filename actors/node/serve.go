package node

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node/internal/eventlog"
	"github.com/troupe-mq/troupe/actors/node/internal/sharemgr"
	"github.com/troupe-mq/troupe/actors/node/internal/txnmgr"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/consumer"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/protocol/group/share"
	"github.com/troupe-mq/troupe/protocol/group/streams"
	"github.com/troupe-mq/troupe/storage"
)

// openServer binds the client listeners. Connections are not served until the node is a cluster
// member.
func (n *builder) openServer() error {
	security, err := authn.New(authn.Options{
		Listeners:    n.config.listenerNames(),
		Settings:     n.config.Settings,
		HTTPS:        n.config.HTTPS,
		PeerIdentity: n.config.Security.Identity,
		Users:        &userStore{n: n.services},
		Logger:       n.nodeCtx.Log,
		Now:          n.nodeCtx.Now,
	})
	if err != nil {
		return err
	}
	n.security = security
	n.register(component{
		name:        "security",
		run:         tasks{func() { security.Watch(n.nodeCtx.Context, n.nodeCtx) }},
		runAsMember: tasks{n.bootstrapUsers, n.expireTokens},
	})
	// Shutdown waits for the tasks after it closes the server, and before it closes anything that they use.
	n.register(component{name: "tasks", close: withoutError(n.nodeCtx.WaitForTasks)})
	o := server.Options{
		Security: security,
		Handler: fencingHandler{
			handler.NewTable(n.cluster(), n.groups, n.transactions, n.shares, n.nodeCtx.Log), n.nodeCtx,
		},
		Logger:          n.nodeCtx.Log,
		Fatal:           n.config.Fatal,
		MaxRequestBytes: int(n.nodeCtx.Settings().Number("socket.request.max.bytes")),
		InFlightBytes:   n.requestBytes(),
		IsAdmin:         n.isSuperUser,
		DiskBacklogged:  n.shouldDelayRequests,
		AllowConnection: n.admitConnection,
		ResponseBytes:   n.config.Memory / responseMemoryDivisor,
		Counters:        &n.counters,
		Stages:          &n.stages,
		Tracer:          n.config.Tracer,
		IdleTimeout:     n.nodeCtx.Settings().Millis("connections.max.idle.ms"),
	}
	o.ConnectionLimits = n.connectionLimits
	for _, l := range n.config.Listeners {
		o.Listeners = append(o.Listeners, server.Listener{Name: l.Name, Listen: l.Listen})
	}
	s, err := n.env.Server(o)
	if err != nil {
		return err
	}
	n.server = s
	n.register(component{name: "Kafka server", runAsMember: tasks{n.serve}, close: s.Close})
	n.setBoundAddresses(s.Addresses())
	return nil
}

// serve registers the node in the cluster metadata and then accepts clients.
func (n *builder) serve() {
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

// fencingHandler closes client connections while the node is fenced, because its ACLs, credentials
// and topic configurations are outdated. Clients then refresh their metadata from another node.
type fencingHandler struct {
	server.Handler
	node *nodectx.Node
}

// Handle implements server.Handler.
func (h fencingHandler) Handle(r *server.Request, p *server.Pending) {
	if h.node.Fenced() {
		p.Reject(nodectx.ErrFenced)
		return
	}
	h.Handler.Handle(r, p)
}

// openCoordinators creates the group, transaction and share coordinators.
func (n *builder) openCoordinators() error {
	kind := coordinator.GroupKind(n.groupConfig, n.nodeCtx.Settings().Millis("offsets.retention.check.interval.ms"),
		n.config.Memory/groupMemoryDivisor)
	kind.AfterBatch = func(c *group.Coordinator, _ int32) { eventlog.Groups(n.nodeCtx.Log, c.TakeEvents()) }
	options := coordinator.Options{
		Host:         n.host,
		Runtime:      n.nodeCtx,
		Image:        n.Image,
		Replica:      n.Replica,
		ClusterTime:  n.clock.At,
		HasDiskSpace: n.space.HasSpace,
		Logger:       n.nodeCtx.Log,

		SyncMetadata: n.meta.Sync,
	}
	n.groups = coordinator.New(kind, options)
	// A coordinator treats its load time as the time of failover, when sessions restart and the initial
	// rebalance delay is skipped, so loading must not wait for the first request.
	loadGroups := func() { n.nodeCtx.Every(time.Second, func(time.Time) { n.groups.StartCoordinators() }) }
	n.register(component{name: "groups", runAsMember: tasks{loadGroups}, close: withoutError(n.groups.Close)})
	n.transactions = txnmgr.New(n.nodeCtx, txnmgr.Options{
		Coordinator: options,
		Leaders:     n.leaders,
		Memory:      n.config.Memory / txnMemoryDivisor,
		Metadata:    n.meta,
		RPCs:        n.rpcs,
	})
	n.register(component{
		name: "transactions", rpcs: n.transactions.RegisterRPCs,
		runAsMember: tasks{n.transactions.RunCoordinators}, close: withoutError(n.transactions.Close),
	})
	n.shares = sharemgr.New(n.nodeCtx, sharemgr.Options{
		Coordinator: options,
		Groups:      n.groups,
		Leaders:     n.leaders,
		Memory:      n.config.Memory / shareStateMemoryDivisor,
		Client:      internalClient{n.services},
		Tracer:      n.config.Tracer,
	})
	n.register(component{name: "share groups", rpcs: n.shares.RegisterRPCs, close: withoutError(n.shares.Close)})
	return nil
}

// internalClient implements sharemgr.Client.
type internalClient struct{ *services }

func (c internalClient) Append(topic string, partition int32, b batch.Batch, done func(*protocol.Error)) {
	t := c.Image().Topics[topic]
	if t == nil {
		done(protocol.Errorf(kerr.UnknownTopicOrPartition, "topic %q does not exist", topic))
		return
	}
	handler.Append(c, c, t, partition, b, done)
}

func (c internalClient) CreateTopic(ctx context.Context, topic string, settings map[string]string) error {
	return topicadmin.Ensure(ctx, c, topic, settings)
}

// coordinators exposes the node's coordinators to the replica manager.
type coordinators struct {
	groups       *coordinator.Host[*group.Coordinator]
	transactions *txnmgr.Manager
	shares       *sharemgr.Manager
}

// StopRaftGroup implements replicamgr.Coordinators.
func (c coordinators) StopRaftGroup(s storage.RaftGroupID) {
	c.groups.StopCoordinator(s)
	c.transactions.StopCoordinator(s)
	c.shares.StopRaftGroup(s)
}

func (n *services) groupConfig() group.Config {
	migration := n.Setting("group.consumer.migration.policy").Text()
	groupSetting := func(setting string) func(group string) int64 {
		return func(group string) int64 { return handler.GroupSetting(n, group, setting) }
	}
	return group.Config{
		Offsets: offsets.Config{
			InitialEpoch:     1,
			MaxMetadataBytes: int(n.nodeCtx.Settings().Number("offset.metadata.max.bytes")),
			RetentionMS:      n.nodeCtx.Settings().Number("offsets.retention.minutes") * time.Minute.Milliseconds(),
		},
		Classic: classic.Config{
			InitialRebalanceDelayMS: n.nodeCtx.Settings().Number("group.initial.rebalance.delay.ms"),
			MinSessionTimeoutMS:     int32(n.nodeCtx.Settings().Number("group.min.session.timeout.ms")),
			MaxSessionTimeoutMS:     int32(n.nodeCtx.Settings().Number("group.max.session.timeout.ms")),
			MaxSize:                 int(n.nodeCtx.Settings().Number("group.max.size")),
		},
		Consumer: consumer.Config{
			SessionTimeoutMS:   groupSetting("consumer.session.timeout.ms"),
			MaxSize:            int(n.nodeCtx.Settings().Number("group.consumer.max.size")),
			Assignors:          n.Setting("group.consumer.assignors").List(),
			DisableMixedGroups: migration == "disabled",
			DisableUpgrade:     migration == "downgrade",
			EnableDowngrade:    migration == "downgrade" || migration == "bidirectional",
			AssignmentInterval: groupSetting("consumer.assignment.interval.ms"),
		},
		Share: share.Config{
			SessionTimeoutMS:   groupSetting("share.session.timeout.ms"),
			MaxSize:            int(n.nodeCtx.Settings().Number("group.share.max.size")),
			AssignmentInterval: groupSetting("share.assignment.interval.ms"),
			Topics:             func(name string) ([16]byte, int) { return coordinator.TopicLookup(n.Image())(name) },
		},
		Streams: streams.Config{
			SessionTimeoutMS:   groupSetting("streams.session.timeout.ms"),
			MaxSize:            int(n.nodeCtx.Settings().Number("group.streams.max.size")),
			InitialDelay:       groupSetting("streams.initial.rebalance.delay.ms"),
			AssignmentInterval: groupSetting("streams.assignment.interval.ms"),
		},
	}
}

// EndTransaction implements replicamgr.Coordinators.
func (c coordinators) EndTransaction(partition int32, m batch.Marker, version int8, done func(*protocol.Error)) {
	coordinator.EndTransaction(c.groups, partition, m, version, done)
}
