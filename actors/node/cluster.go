package node

import (
	"context"
	"net/netip"
	"strings"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/access"
	"github.com/troupe-mq/troupe/actors/api"
	"github.com/troupe-mq/troupe/actors/audit"
	"github.com/troupe-mq/troupe/actors/auth"
	"github.com/troupe-mq/troupe/actors/clientmetrics"
	"github.com/troupe-mq/troupe/actors/markers"
	"github.com/troupe-mq/troupe/actors/quota"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/txn"
	"github.com/troupe-mq/troupe/storage"
)

var _ api.Cluster = (*Node)(nil)

// Runtime implements api.Cluster.
func (n *Node) Runtime() actors.Runtime { return n.here.Runtime }

// Self implements api.Cluster.
func (n *Node) Self() metadata.NodeID { return n.here.ID }

// Image implements api.Cluster.
func (n *Node) Image() *metadata.Image { return n.here.Image() }

// Alive implements api.Cluster.
func (n *Node) Alive(id metadata.NodeID) bool { return n.here.Alive(id) }

// Leadership implements api.Cluster.
func (n *Node) Leadership(s storage.ShardID) api.Leadership { return n.leaders.Of(s) }

// AwaitLeaderships implements api.Cluster.
func (n *Node) AwaitLeaderships(ctx context.Context, ok func() bool) error {
	return n.leaders.Await(ctx, ok)
}

// Transfer implements api.Cluster.
func (n *Node) Transfer(ctx context.Context, s storage.ShardID, to metadata.NodeID) error {
	return n.leaders.Transfer(ctx, s, to)
}

// Drain hands every leadership over and keeps them away, so that the node can stop without a gap.
// It returns when none is left that another node could take, or with ctx's error.
func (n *Node) Drain(ctx context.Context) error { return n.leaders.Drain(ctx) }

// JoinTransaction implements api.Cluster.
func (n *Node) JoinTransaction(j txn.Join, done func(*protocol.Error)) { n.transactions.Join(j, done) }

// EndTransactions implements api.Cluster.
func (n *Node) EndTransactions(all []markers.Ending, done func([]markers.Failure)) {
	n.hosting.EndTransactions(all, done)
}

// MetaLeader implements api.Cluster.
func (n *Node) MetaLeader() metadata.NodeID { return n.here.MetaLeader() }

// LeadsMeta implements api.Cluster.
func (n *Node) LeadsMeta() bool { return n.here.LeadsMeta() }

// Store is what the node has stored, for those who look at it. Only the node writes to it.
func (n *Node) Store() storage.Store { return n.hosting.Store() }

// Replica implements api.Cluster.
func (n *Node) Replica(s storage.ShardID) *replica.Ref { return n.replicas.Get(s) }

// Static implements api.Cluster.
func (n *Node) Static(name string) (string, bool) {
	v, ok := n.config.Settings[name]
	return v, ok
}

// LogLevel implements api.Cluster.
func (n *Node) LogLevel() string {
	if n.config.Level == nil {
		return "info"
	}
	return strings.ToLower(n.config.Level.Level().String())
}

// SetLogLevel implements api.Cluster.
func (n *Node) SetLogLevel(level string) {
	if n.config.Level == nil || n.config.Level.UnmarshalText([]byte(level)) != nil {
		return
	}
	n.here.Log.Warn("the log level was changed by a client", "level", level)
}

// Setting implements api.Cluster.
func (n *Node) Setting(name string) string { return n.local().Setting(n.here.Image(), name) }

// local is what decides which settings count on this node.
func (n *Node) local() metadata.Local {
	return metadata.Local{Node: n.here.ID, Static: n.config.Settings}
}

// Access implements api.Cluster.
func (n *Node) Access() access.Authorizer {
	if n.guard == nil {
		return access.Open{}
	}
	return n.guard.By(n.here.Image().ACLs)
}

// Audit implements api.Cluster.
func (n *Node) Audit() *audit.Log { return n.config.Audit }

// Security is how clients prove who they are on this node.
func (n *Node) Security() *auth.Security { return n.security }

// Quotas implements api.Cluster.
func (n *Node) Quotas() *quota.Keeper { return n.quotas }

// ClientMetrics implements api.Cluster.
func (n *Node) ClientMetrics() *clientmetrics.Keeper { return n.told }

// admits reports whether a client may open another connection from an address.
func (n *Node) admits(from netip.Addr) bool {
	q := n.here.Image().Quotas
	return q == nil || n.quotas.Admit(q, n.here.Now(), from)
}

// TopicSetting implements api.Cluster.
func (n *Node) TopicSetting(t *metadata.Topic, name string) string {
	return n.local().TopicSetting(n.here.Image(), t, name)
}

// Disk implements api.Cluster.
func (n *Node) Disk(context.Context) api.Disk { return n.upkeep.OnDisk() }
