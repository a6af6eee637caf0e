package node

import (
	"context"

	"github.com/troupe-mq/troupe/actors/node/internal/controller"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Types returned by the admin API.
type (
	ClusterStatus = controller.ClusterStatus
	Replacement   = controller.Replacement
	ReplicaStatus = controller.ReplicaStatus
)

// Submit implements handler.MetadataStore.
func (n *Node) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	return n.meta.Submit(ctx, c)
}

// Place implements topicadmin.Cluster.
func (n *Node) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	return n.controller.Place(ctx, r)
}

// Cluster returns the cluster status from the node that runs the supervisor.
func (n *Node) Cluster(ctx context.Context) (ClusterStatus, error) { return n.controller.Cluster(ctx) }

// SubmitAdminCommand submits an operator command to the metadata Raft group. A rejection error
// includes the remedy.
func (n *Node) SubmitAdminCommand(ctx context.Context, c metadata.Command) error {
	return n.meta.Commit(ctx, c)
}

// SetMaintenance enables or disables maintenance mode for a node.
func (n *Node) SetMaintenance(ctx context.Context, id metadata.NodeID, on bool) error {
	return n.controller.SetMaintenance(ctx, id, on)
}

// PlanReplacement returns the effects of declaring a node's disk lost, without applying them.
func (n *Node) PlanReplacement(id metadata.NodeID) (Replacement, error) {
	return n.controller.PlanReplacement(id)
}

// SetReadOnlyReplicas sets the number of read-only replicas for every partition of a topic.
func (n *Node) SetReadOnlyReplicas(ctx context.Context, topic string, readers int) error {
	return topicadmin.SetReadOnlyReplicas(ctx, n, topic, readers)
}

// Promote turns the partition's read-only replica on the given node into an additional voter.
func (n *Node) Promote(ctx context.Context, topic string, partition int32, node metadata.NodeID) error {
	return n.controller.Promote(ctx, topic, partition, node)
}

// Topic returns the status of a topic's replicas, ordered by partition and leader preference.
func (n *Node) Topic(ctx context.Context, topic string) ([]ReplicaStatus, error) {
	return n.controller.Topic(ctx, topic)
}

// PlanRecovery returns a plan to recover from the permanent loss of the given nodes.
func (n *Node) PlanRecovery(ctx context.Context, lost []metadata.NodeID) (recovery.Plan, error) {
	return n.controller.PlanRecovery(ctx, lost)
}

// Recover executes the recovery plan if its ID still matches id, the plan that the operator
// reviewed.
func (n *Node) Recover(ctx context.Context, lost []metadata.NodeID, id string) (recovery.Plan, error) {
	return n.controller.Recover(ctx, lost, id)
}
