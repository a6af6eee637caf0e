package controller

import (
	"context"
	"fmt"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/supervisor"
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

// SetMaintenance enables or disables maintenance mode. A node in maintenance transfers its
// leaderships away and receives no new ones.
func (ctl *Controller) SetMaintenance(ctx context.Context, id metadata.NodeID, on bool) error {
	return ctl.Metadata.Commit(ctx, metadata.Command{SetMaintenance: &metadata.SetMaintenance{Node: id, On: on}})
}
