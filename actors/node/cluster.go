package node

import (
	"context"
	"net/netip"
	"strings"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

var _ handler.Cluster = (*Node)(nil)

// Runtime implements handler.LocalNode.
func (n *Node) Runtime() actors.Runtime { return n.nodeCtx.Runtime }

// Self implements handler.LocalNode.
func (n *Node) Self() metadata.NodeID { return n.nodeCtx.ID }

// Image implements handler.MetadataStore.
func (n *Node) Image() *metadata.Image { return n.nodeCtx.Image() }

// Alive implements handler.Topology.
func (n *Node) Alive(id metadata.NodeID) bool { return n.nodeCtx.Alive(id) }

// Leadership implements handler.Topology.
func (n *Node) Leadership(s storage.RaftGroupID) clusterinfo.LeaderAndISR {
	return n.leaders.LeaderOf(s)
}

// AwaitLeaderships implements handler.Topology.
func (n *Node) AwaitLeaderships(ctx context.Context, ok func() bool) error {
	return n.leaders.WaitUntil(ctx, ok)
}

// TransferLeadership implements handler.LeaderClient.
func (n *Node) TransferLeadership(ctx context.Context, s storage.RaftGroupID, to metadata.NodeID) error {
	return n.leaders.Transfer(ctx, s, to)
}

// Drain transfers all leaderships away and declines new ones, so that the node can stop without
// downtime. It returns when no transferable leadership remains or ctx is done.
// It does nothing if controlled.shutdown.enable is false.
func (n *Node) Drain(ctx context.Context) error {
	if !n.Setting("controlled.shutdown.enable").Bool() {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.nodeCtx.Context, cancel)() // a failed node cannot transfer leaderships
	return n.leaders.Drain(ctx)
}

// JoinTransaction implements handler.TxnParticipant.
func (n *Node) JoinTransaction(j txn.JoinRequest, done func(*protocol.Error)) {
	n.transactions.Join(j, done)
}

// EndTransactions implements handler.TxnParticipant.
func (n *Node) EndTransactions(all []txnmarker.Request, done func([]txnmarker.Failure)) {
	n.replicaMgr.EndTransactions(all, done)
}

// MetaLeader implements handler.MetadataStore.
func (n *Node) MetaLeader() metadata.NodeID { return n.nodeCtx.MetaLeader() }

// IsMetaLeader implements handler.MetadataStore.
func (n *Node) IsMetaLeader() bool { return n.nodeCtx.IsMetaLeader() }

// Store returns the node's store for inspection. The caller must not write to it.
func (n *Node) Store() storage.Store { return n.replicaMgr.Store() }

// Replica implements handler.LocalStorage.
func (n *Node) Replica(s storage.RaftGroupID) *replica.Ref { return n.replicas.Get(s) }

// StaticSetting implements handler.BrokerConfig.
func (n *Node) StaticSetting(name string) (string, bool) {
	v, ok := n.config.Settings[name]
	return v, ok
}

// LogLevel implements handler.BrokerConfig.
func (n *Node) LogLevel() string {
	if n.config.Level == nil {
		return "info"
	}
	return strings.ToLower(n.config.Level.Level().String())
}

// SetLogLevel implements handler.BrokerConfig.
func (n *Node) SetLogLevel(level string) {
	if n.config.Level == nil || n.config.Level.UnmarshalText([]byte(level)) != nil {
		return
	}
	n.nodeCtx.Log.Warn("log level changed by client request", "level", level)
}

// Setting implements handler.BrokerConfig.
func (n *Node) Setting(name string) configdef.Value {
	return n.nodeCtx.Setting(name)
}

// Authorizer implements handler.ClientServices.
func (n *Node) Authorizer() authz.Authorizer {
	if n.guard == nil {
		return authz.AllowAll{}
	}
	return n.guard.RulesFor(n.nodeCtx.Image().ACLs)
}

// isSuperUser reports whether an authorizer is configured and p is one of its super users.
func (n *Node) isSuperUser(p authz.Principal) bool {
	return n.guard != nil && n.guard.RulesFor(n.nodeCtx.Image().ACLs).IsSuperUser(p)
}

// Audit implements handler.ClientServices.
func (n *Node) Audit() *audit.Log { return n.config.Audit }

// Security returns the node's client authentication configuration.
func (n *Node) Security() *authn.Security { return n.security }

// Quotas implements handler.ClientServices.
func (n *Node) Quotas() *quota.Manager { return n.quotas }

// ClientMetrics implements handler.ClientServices.
func (n *Node) ClientMetrics() *clientmetrics.Manager { return n.clientMetrics }

// admitConnection reports whether the connection quota allows a new connection from the address.
func (n *Node) admitConnection(from netip.Addr) bool {
	q := n.nodeCtx.Image().Quotas
	return q == nil || n.quotas.AllowConnection(q, n.nodeCtx.Now(), from)
}

// TopicSetting implements handler.BrokerConfig.
func (n *Node) TopicSetting(t *metadata.Topic, name string) configdef.Value {
	return n.nodeCtx.TopicSetting(t, name)
}

// Disk implements handler.LocalStorage.
func (n *Node) Disk(context.Context) clusterinfo.DiskUsage {
	usage := n.logMgr.DiskUsage()
	usage.Low = !n.space.HasSpace()
	return usage
}
