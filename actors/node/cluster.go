package node

import (
	"context"
	"net/netip"
	"strings"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/internal/clustertime"
	"github.com/troupe-mq/troupe/actors/internal/metaclient"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/node/internal/controller"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/node/internal/txnmgr"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// services holds the services that the components share. They are constructed first. Their methods
// implement handler.Cluster, except for transactions, and topicadmin.Cluster.
type services struct {
	*status.LeaderClient
	nodeCtx       *nodectx.Node
	config        Config
	rpcs          *rpc.Registry
	meta          *metaclient.Client
	clock         *clustertime.Clock
	replicas      *replicamgr.Replicas
	space         *logmgr.SpaceMonitor
	leaders       *leadership.Manager
	members       *membership.Manager
	placer        *controller.Placer
	guard         *authz.RulesCache // nil if authorization is disabled
	quotas        *quota.Manager
	clientMetrics *clientmetrics.Manager // KIP-714 client telemetry
	counters      inflight.Counters
}

// cluster implements handler.Cluster.
type cluster struct {
	*services
	transactions *txnmgr.Manager
	replicaMgr   *replicamgr.Manager
}

// JoinTransaction implements handler.TxnParticipant.
func (c cluster) JoinTransaction(j txn.JoinRequest, done func(*protocol.Error)) {
	c.transactions.Join(j, done)
}

// EndTransactions implements handler.TxnParticipant.
func (c cluster) EndTransactions(all []txnmarker.Request, done func([]txnmarker.Failure)) {
	c.replicaMgr.EndTransactions(all, done)
}

// Runtime implements handler.LocalNode.
func (n *services) Runtime() actors.Runtime { return n.nodeCtx.Runtime }

// Self implements handler.LocalNode.
func (n *services) Self() metadata.NodeID { return n.nodeCtx.ID }

// Image implements handler.MetadataStore.
func (n *services) Image() *metadata.Image { return n.nodeCtx.Image() }

// Alive implements handler.Topology.
func (n *services) Alive(id metadata.NodeID) bool { return n.nodeCtx.Alive(id) }

// Leadership implements handler.Topology.
func (n *services) Leadership(s storage.RaftGroupID) clusterinfo.LeaderAndISR {
	return n.leaders.LeaderOf(s)
}

// AwaitLeaderships implements handler.Topology.
func (n *services) AwaitLeaderships(ctx context.Context, ok func() bool) error {
	return n.leaders.WaitUntil(ctx, ok)
}

// TransferLeadership implements handler.LeaderClient.
func (n *services) TransferLeadership(ctx context.Context, s storage.RaftGroupID, to metadata.NodeID) error {
	return n.leaders.Transfer(ctx, s, to)
}

// MetaLeader implements handler.MetadataStore.
func (n *services) MetaLeader() metadata.NodeID { return n.nodeCtx.MetaLeader() }

// IsMetaLeader implements handler.MetadataStore.
func (n *services) IsMetaLeader() bool { return n.nodeCtx.IsMetaLeader() }

// Replica implements handler.LocalStorage.
func (n *services) Replica(s storage.RaftGroupID) *replica.Ref { return n.replicas.Get(s) }

// StaticSetting implements handler.BrokerConfig.
func (n *services) StaticSetting(name string) (string, bool) {
	v, ok := n.config.Settings[name]
	return v, ok
}

// LogLevel implements handler.BrokerConfig.
func (n *services) LogLevel() string {
	if n.config.Level == nil {
		return "info"
	}
	return strings.ToLower(n.config.Level.Level().String())
}

// SetLogLevel implements handler.BrokerConfig.
func (n *services) SetLogLevel(level string) {
	if n.config.Level == nil || n.config.Level.UnmarshalText([]byte(level)) != nil {
		return
	}
	n.nodeCtx.Log.Warn("log level changed by client request", "level", level)
}

// Setting implements handler.BrokerConfig.
func (n *services) Setting(name string) configdef.Value {
	return n.nodeCtx.Setting(name)
}

// Authorizer implements handler.ClientServices.
func (n *services) Authorizer() authz.Authorizer {
	if n.guard == nil {
		return authz.AllowAll{}
	}
	return n.guard.RulesFor(n.nodeCtx.Image().ACLs)
}

// isSuperUser reports whether an authorizer is configured and p is one of its super users.
func (n *services) isSuperUser(p authz.Principal) bool {
	return n.guard != nil && n.guard.RulesFor(n.nodeCtx.Image().ACLs).IsSuperUser(p)
}

// Audit implements handler.ClientServices.
func (n *services) Audit() *audit.Log { return n.config.Audit }

// Quotas implements handler.ClientServices.
func (n *services) Quotas() *quota.Manager { return n.quotas }

// ClientMetrics implements handler.ClientServices.
func (n *services) ClientMetrics() *clientmetrics.Manager { return n.clientMetrics }

// admitConnection reports whether the connection quota allows a new connection from the address.
func (n *services) admitConnection(from netip.Addr) bool {
	q := n.nodeCtx.Image().Quotas
	return q == nil || n.quotas.AllowConnection(q, n.nodeCtx.Now(), from)
}

// TopicSetting implements handler.BrokerConfig.
func (n *services) TopicSetting(t *metadata.Topic, name string) configdef.Value {
	return n.nodeCtx.TopicSetting(t, name)
}

// Disk implements handler.LocalStorage.
func (n *services) Disk(context.Context) clusterinfo.DiskUsage { return n.space.DiskUsage() }

// AwaitBootstrap implements topicadmin.Cluster.
func (n *services) AwaitBootstrap(ctx context.Context) error { return n.members.AwaitFormed(ctx) }

// Submit implements handler.MetadataStore.
func (n *services) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	return n.meta.Submit(ctx, c)
}

// Place implements topicadmin.Cluster.
func (n *services) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	return n.placer.Place(ctx, r)
}
