package controller

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ClusterStatus summarizes the cluster and the supervisor's plan.
type ClusterStatus struct {
	ClusterID  string
	MetaLeader metadata.NodeID // -1 if unknown
	supervisor.Status
	Lost []replicamgr.Loss // out-of-service replicas on the queried node
}

// Cluster returns the cluster status from the supervisor on the metadata leader.
func (ctl *Controller) Cluster(ctx context.Context) (ClusterStatus, error) {
	status := ClusterStatus{
		ClusterID:  ctl.nodeCtx.Image().ClusterID,
		MetaLeader: ctl.nodeCtx.MetaLeader(),
		Lost:       ctl.ReplicaMgr.Lost(),
	}

	err := ctl.nodeCtx.WaitUntil(ctx, ctl.Leaders.Updates(), func() bool { return ctl.nodeCtx.MetaLeader() >= 0 })
	if err != nil {
		return status, fmt.Errorf("the metadata has no leader: a majority of the metadata voters must be up: %w", err)
	}

	leader := ctl.nodeCtx.MetaLeader()
	if leader == ctl.nodeCtx.ID {
		status.Status, err = ctl.Placer.handlePlan(leader, rpc.Empty{})
	} else {
		status.Status, err = planRPC.Call(ctx, ctl.nodeCtx.Transport, leader, rpc.Empty{})
	}
	if err == nil {
		status.MetaLeader = leader
	}
	return status, err
}

// Replacement describes the effects of declaring a node's disk lost.
type Replacement struct {
	// Consequences has a warning per affected partition, and one if the node has already rejoined.
	// It is empty if replacement is safe.
	Consequences []string
	Incarnation  uint64 // the disk that was evaluated
	// the node is being decommissioned; replacement does not cancel that
	Draining bool
	Running  bool // the node is up and uses the evaluated disk
}

// PlanReplacement returns the effects of declaring a node's disk lost, without applying them. Like
// the replacement itself, it requires a metadata quorum.
func (ctl *Controller) PlanReplacement(id metadata.NodeID) (Replacement, error) {
	// An empty plan needs no confirmation. A lagging image could omit a partition that depends on
	// the disk, such as a new topic or one whose other disk has just been declared lost.
	if err := ctl.Metadata.Sync(); err != nil {
		return Replacement{}, fmt.Errorf("plan the replacement of node %d: %w", id, err)
	}
	return ctl.evaluateReplacement(id)
}

// evaluateReplacement returns the effects of a replacement according to the local image.
func (ctl *Controller) evaluateReplacement(id metadata.NodeID) (Replacement, error) {
	image := ctl.nodeCtx.Image()
	node := image.Nodes[id]
	if node == nil {
		return Replacement{}, protocol.Errorf(kerr.BrokerIDNotRegistered, "node %d does not exist in the cluster", id)
	}

	r := Replacement{Consequences: []string{}, Incarnation: node.Incarnation, Draining: node.State == metadata.Draining}
	if !image.IsRetired(id, node.Incarnation) {
		r.Running = ctl.nodeCtx.Alive(id)
		if len(image.RetiredIncarnations[id]) > 0 && r.Running { // probably a repeated request
			r.Consequences = append(r.Consequences,
				fmt.Sprintf("node %d has rejoined with a new disk since it was declared lost: the new disk would "+
					"be declared lost too", id))
		}
		r.Consequences = append(r.Consequences, clusterhealth.DiskLossImpact(image, id)...)
	}
	return r, nil
}

// SetMaintenance enables or disables maintenance mode. A node in maintenance transfers its
// leaderships away and receives no new ones.
func (ctl *Controller) SetMaintenance(ctx context.Context, id metadata.NodeID, on bool) error {
	return ctl.Metadata.Commit(ctx, metadata.Command{SetMaintenance: &metadata.SetMaintenance{Node: id, On: on}})
}
