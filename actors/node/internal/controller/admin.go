package controller

import (
	"context"
	"fmt"
	"time"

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

// Cluster returns the cluster status from the supervisor on the metadata leader. While that leader
// changes, it retries until ctx is done.
func (ctl *Controller) Cluster(ctx context.Context) (ClusterStatus, error) {
	status := ClusterStatus{
		ClusterID:  ctl.nodeCtx.Image().ClusterID,
		MetaLeader: ctl.nodeCtx.MetaLeader(),
		Lost:       ctl.ReplicaMgr.Lost(),
	}

	for {
		err := ctl.awaitMetaLeader(ctx)
		if err != nil {
			return status, fmt.Errorf("the metadata has no leader: a majority of the metadata voters must be up: %w", err)
		}

		status.MetaLeader = ctl.nodeCtx.MetaLeader()
		if status.MetaLeader == ctl.nodeCtx.ID {
			status.Status, err = ctl.Placer.handlePlan(status.MetaLeader, rpc.Empty{})
		} else {
			status.Status, err = planRPC.Call(ctx, ctl.nodeCtx.Transport, status.MetaLeader, rpc.Empty{})
		}
		if err == nil || ctl.nodeCtx.Wait(metaLeaderPollInterval, ctx.Done()) == 0 {
			return status, err
		}
	}
}

// metaLeaderPollInterval is the interval between attempts to find the metadata leader.
const metaLeaderPollInterval = 20 * time.Millisecond

// awaitMetaLeader blocks until the local metadata replica knows a leader, or ctx is done. It polls,
// because no signal fires when a follower learns of its leader. The leader's announcement can arrive
// before that, and an idle cluster sends no other.
func (ctl *Controller) awaitMetaLeader(ctx context.Context) error {
	for ctl.nodeCtx.MetaLeader() < 0 {
		if ctl.nodeCtx.Wait(metaLeaderPollInterval, ctx.Done()) == 0 {
			return ctx.Err()
		}
	}
	return nil
}

// SetMaintenance enables or disables maintenance mode. A node in maintenance transfers its
// leaderships away and receives no new ones.
func (ctl *Controller) SetMaintenance(ctx context.Context, id metadata.NodeID, on bool) error {
	return ctl.Metadata.Commit(ctx, metadata.Command{SetMaintenance: &metadata.SetMaintenance{Node: id, On: on}})
}

// CheckDecommission returns an error if the cluster cannot continue without the node. Like the
// decommission, it requires a metadata quorum.
func (ctl *Controller) CheckDecommission(id metadata.NodeID) error {
	// A lagging image could omit another node's decommission.
	if err := ctl.Metadata.Sync(); err != nil {
		return fmt.Errorf("check the decommission of node %d: %w", id, err)
	}
	return supervisor.CheckDecommission(ctl.nodeCtx.Image(), ctl.Membership.IsLiveMember, id)
}
