package controller

import (
	"fmt"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// SuspendedWork returns the moves and drains that make no progress, or nil unless this node is the
// metadata leader.
func (pl *Placer) SuspendedWork() []clusterhealth.Suspension {
	s, err := pl.handlePlan(pl.nodeCtx.ID, rpc.Empty{})
	if err != nil {
		return nil
	}
	return suspendedMoves(pl.nodeCtx.Image(), s)
}

func suspendedMoves(image *metadata.Image, s supervisor.Status) (all []clusterhealth.Suspension) {
	add := func(group storage.RaftGroupID, reason string) {
		all = append(all, clusterhealth.Suspension{RaftGroup: group, Work: "replica moves", Detail: reason})
	}

	for _, m := range s.Running {
		if p := image.Partition(m.Topic, m.Partition); p != nil && m.Stalled != "" {
			add(p.RaftGroup, m.Stalled)
		}
	}

	for _, c := range s.Rejected {
		add(0, fmt.Sprintf("a planned change was rejected and will be retried: %s: %s", c.Subject, c.Reason))
	}

	for _, n := range s.Nodes {
		if n.Up && n.CooldownSeconds > 0 {
			add(0, fmt.Sprintf("rebalancing avoids node %d for another %d s, because a move to it failed",
				n.ID, n.CooldownSeconds))
		}
		hasReplicasToDrain := n.Drain != nil && n.Drain.Partitions > 0
		if hasReplicasToDrain && len(s.Running)+len(s.Planned) == 0 {
			add(0, fmt.Sprintf("no node can receive the replicas of draining node %d; "+
				"start, uncordon or add a node with free disk space", n.ID))
		}
	}
	return all
}
