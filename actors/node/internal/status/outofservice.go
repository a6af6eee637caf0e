package status

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// outOfServicePollInterval is the polling interval of WatchOutOfService.
const outOfServicePollInterval = 5 * time.Second

// WatchOutOfService polls for out-of-service replicas in partitions that are stalled although a
// majority of their nodes is up, until the node stops. Such replicas do not vote, and may not be
// replaced while the partition has no leader.
func (o *Observer) WatchOutOfService() {
	o.nodeCtx.Every(outOfServicePollInterval, func(time.Time) {
		ctx, cancel := o.nodeCtx.Timeout(o.nodeCtx.Context, reportTimeout)
		defer cancel()

		var calls []func()
		for _, id := range o.nodesWithUnexplainedStalls() {
			calls = append(calls, func() {
				if all, ok := o.fetchQuarantined(ctx, id); ok {
					var replicas []storage.ReplicaID
					for _, q := range all {
						replicas = append(replicas, q.Replica)
					}
					o.outOfService.Store(id, replicas)
				}
			})
		}
		actors.RunConcurrently(o.nodeCtx, calls...)
	})
}

// quarantinedRPC returns a node's out-of-service replicas. A full health report wakes many
// replicas, which would worsen stalls caused by CPU overload.
var quarantinedRPC = rpc.Method[rpc.Empty, []clusterhealth.Quarantined]{Name: "quarantined"}

func (o *Observer) handleQuarantined(metadata.NodeID, rpc.Empty) ([]clusterhealth.Quarantined, error) {
	return o.quarantined(), nil
}

// fetchQuarantined returns a node's out-of-service replicas.
func (o *Observer) fetchQuarantined(ctx context.Context, id metadata.NodeID) ([]clusterhealth.Quarantined, bool) {
	if id == o.nodeCtx.ID {
		return o.quarantined(), true
	}
	all, err := quarantinedRPC.Call(ctx, o.nodeCtx.Transport, id, rpc.Empty{})
	return all, err == nil
}

// nodesWithUnexplainedStalls returns the live nodes of the stalled partitions in which a majority
// of the voters' nodes is up.
func (o *Observer) nodesWithUnexplainedStalls() []metadata.NodeID {
	image := o.nodeCtx.Image()
	nodes := make(map[metadata.NodeID]bool)
	for _, w := range o.stalls.list() {
		p := image.RaftGroup(w.RaftGroup)
		if p == nil || len(votersBlockingQuorum(p, o.isNodeUp)) > 0 {
			continue
		}

		for _, r := range p.Members() {
			if o.isNodeUp(r) {
				nodes[r.Node] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(nodes))
}

// isNodeUp reports whether the node of a replica is up.
func (o *Observer) isNodeUp(r metadata.Replica) bool { return o.nodeCtx.Alive(r.Node) }

// canVote reports whether the replica's node is up, and the replica is neither lost nor reported as
// out of service.
func (o *Observer) canVote(r metadata.Replica) bool {
	reported, _ := o.outOfService.Load(r.Node)
	out, _ := reported.([]storage.ReplicaID)
	return o.isNodeUp(r) && !o.nodeCtx.Image().IsReplicaLost(r) && !slices.Contains(out, r.ID)
}

// votersBlockingQuorum returns the sorted nodes of the voters that cannot vote, or nil if a
// majority can.
func votersBlockingQuorum(p *metadata.Partition, canVote func(metadata.Replica) bool) (nodes []metadata.NodeID) {
	voters := p.CurrentVoters()
	for _, r := range voters {
		if !canVote(r) {
			nodes = append(nodes, r.Node)
		}
	}

	if len(voters)-len(nodes) > len(voters)/2 {
		return nil
	}
	slices.Sort(nodes)
	return nodes
}
