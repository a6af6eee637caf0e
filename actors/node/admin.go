package node

import (
	"context"

	"github.com/troupe-mq/troupe/actors/node/internal/controller"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Types returned by the admin API.
type (
	ClusterStatus  = controller.ClusterStatus
	Replacement    = controller.Replacement
	ReplaceRequest = controller.ReplaceRequest
	ReplicaStatus  = controller.ReplicaStatus
)

// Admin performs the operations of the admin API. controller.Controller documents the methods.
type Admin interface {
	Cluster(context.Context) (ClusterStatus, error)
	Topic(ctx context.Context, topic string) ([]ReplicaStatus, error)
	SetMaintenance(ctx context.Context, id metadata.NodeID, on bool) error
	Promote(ctx context.Context, topic string, partition int32, node metadata.NodeID) error
	CheckDecommission(metadata.NodeID) error
	PlanReplacement(context.Context, metadata.NodeID) (Replacement, error)
	Replace(context.Context, ReplaceRequest) error
	PlanRecovery(ctx context.Context, lost []metadata.NodeID) (recovery.Plan, error)
	Recover(ctx context.Context, lost []metadata.NodeID, id string) (recovery.Plan, error)
}

// initRecreator creates the component that recreates lost partitions during a recovery.
func (b *builder) initRecreator() {
	b.recreator = controller.NewRecreator(b.nodeCtx, controller.RecreatorOptions{
		Metadata:     b.meta,
		Placer:       b.placer,
		Leaders:      b.leaders,
		RPCs:         b.rpcs,
		Replica:      b.replicas.Get,
		Groups:       b.groups,
		Transactions: b.transactions.Host,
		Bucket:       b.tiered.archiver.Owner(),
	})
	b.register(component{name: "recovery", rpcs: b.recreator.RegisterRPCs})
}

// SubmitAdminCommand submits an operator command to the metadata Raft group. A rejection error
// includes the remedy.
func (n *Node) SubmitAdminCommand(ctx context.Context, c metadata.Command) error {
	return n.local.meta.Commit(ctx, c)
}

// SetReadOnlyReplicas sets the number of read-only replicas for every partition of a topic.
func (n *Node) SetReadOnlyReplicas(ctx context.Context, topic string, readers int) error {
	return topicadmin.SetReadOnlyReplicas(ctx, n.local, topic, readers)
}

// Connections returns up to limit client connections of this node that match filter.
func (n *Node) Connections(filter string, limit int) []adminapi.Connection {
	return n.local.trafficMon.Connections(filter, limit)
}

// ClusterConnections is like Connections for all nodes.
func (n *Node) ClusterConnections(ctx context.Context, filter string, limit int) adminapi.ConnectionList {
	return n.local.trafficMon.ClusterConnections(ctx, filter, limit)
}
