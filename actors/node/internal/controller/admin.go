package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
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

	if err := ctl.checkNoLastCopy(id); err != nil {
		return err
	}
	return supervisor.CheckDecommission(ctl.nodeCtx.Image(), ctl.Membership.IsLiveMember, id)
}

// checkNoLastCopy rejects the decommission of a node that a pending repair may need.
func (ctl *Controller) checkNoLastCopy(id metadata.NodeID) error {
	if node := ctl.nodeCtx.Image().Nodes[id]; node == nil || node.State == metadata.Draining {
		return nil // DrainNode rejects an unknown node, and a repeated request changes nothing.
	}

	risks := ctl.LastCopyImpact(id)
	if len(risks) == 0 {
		return nil
	}
	return invalidRequestf("cannot decommission node %d (partitions at risk: %d): %s; run the node until the "+
		"repair has finished or, if its disk is lost, first run troupe cluster replace %[1]d", id, len(risks), risks[0])
}

// CheckReplicaRemoval returns an error if a pending repair of p may need a replica whose node is
// down. A running node supplies its copy, or rules it out, without delay.
func (ctl *Controller) CheckReplicaRemoval(p *metadata.Partition) error {
	image := ctl.nodeCtx.Image()
	for _, r := range p.Members() {
		if ctl.Membership.IsLiveMember(r.Node) || image.IsReplicaLost(r) {
			continue
		}

		reports := ctl.reportsOfOthers(ctl.nodeCtx.Context, r.Node)
		if slices.Contains(clusterhealth.GroupsNeedingCopy(image, reports, r.Node), p.RaftGroup) {
			return protocol.Errorf(kerr.InvalidReplicaAssignment, "cannot remove replicas of %s: node %d may have the "+
				"last intact copy of records that await their repair; run the node until the repair has finished "+
				"or, if its disk is lost, first run troupe cluster replace %[2]d", clusterhealth.PartitionName(p), r.Node)
		}
	}
	return nil
}

// LastCopyImpact applies clusterhealth.LastCopyImpact to the current reports of the other members.
func (ctl *Controller) LastCopyImpact(id metadata.NodeID) []string {
	reports := ctl.reportsOfOthers(ctl.nodeCtx.Context, id)
	return clusterhealth.LastCopyImpact(ctl.nodeCtx.Image(), reports, id)
}

// removalReportTimeout is the timeout for the health reports that precede a node's removal. It is
// generous, because a missing report can block the removal.
const removalReportTimeout = 10 * time.Second

// reportsOfOthers returns the health reports of the live members other than the given node.
// It omits those that do not respond in time.
func (ctl *Controller) reportsOfOthers(
	ctx context.Context, id metadata.NodeID,
) map[metadata.NodeID]clusterhealth.Report {
	ctx, cancel := ctl.nodeCtx.Timeout(ctx, removalReportTimeout)
	defer cancel()

	reports := make(map[metadata.NodeID]clusterhealth.Report)
	var mu sync.Mutex
	var calls []func()
	for _, other := range slices.Sorted(maps.Keys(ctl.nodeCtx.Image().Nodes)) {
		if other == id || !ctl.Membership.IsLiveMember(other) {
			continue
		}
		calls = append(calls, func() {
			if r, ok := ctl.Reports.FetchReport(ctx, other); ok {
				mu.Lock()
				defer mu.Unlock()
				reports[other] = r
			}
		})
	}

	actors.RunConcurrently(ctl.nodeCtx, calls...)
	return reports
}
