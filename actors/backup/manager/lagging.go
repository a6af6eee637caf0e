package manager

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A node's free space reflects only the records that it has received. If a restore ran ahead of a
// replica, its disk checks would pass, and the replica could fill its disk while it catches up. A
// restore therefore proceeds at the pace of its slowest voter, unless the operator allows
// otherwise.

const laggingRemedy = "or add --allow-lagging-replicas if every node has the disk space for the restored records"

// nodesUpTimeout is the time for which a plan waits for nodes that have just started to connect.
const nodesUpTimeout = 5 * time.Second

// checkNodesUp returns an error if a partition with that many replicas needs a node that is down.
// It rejects the plan of a restore that checkVotersCaughtUp would stop.
func (t target) checkNodesUp(replicas int) error {
	n := t.m.node
	for {
		healthChanged := n.LeadersChanged.Changed()
		image := n.Image()

		var down []metadata.NodeID
		eligible := 0
		for _, id := range slices.Sorted(maps.Keys(image.Nodes)) {
			if image.CheckNodeEligible(id) != nil {
				continue
			}
			eligible++
			if !n.Alive(id) {
				down = append(down, id)
			}
		}
		if eligible-len(down) >= min(replicas, eligible) {
			return nil
		}

		remaining := t.nodesUpDeadline.Sub(n.Now())
		if remaining <= 0 || n.Wait(remaining, healthChanged, n.Stopping) == 1 {
			return fmt.Errorf("cannot check the disk space of nodes %v, which are down: start them, %s",
				down, laggingRemedy)
		}
	}
}

// checkVotersCaughtUp returns a transient error if a voter of p lacks committed records according
// to the leader's view. A lost replica is exempt, because its disk receives no more records.
func (m *Manager) checkVotersCaughtUp(ctx context.Context, p *metadata.Partition, leader *replica.View) error {
	image := m.node.Image()
	for _, r := range p.CurrentVoters() {
		if image.IsReplicaLost(r) || slices.Contains(leader.CaughtUp, r.ID) {
			continue
		}

		// A replica with a full disk never catches up, so report that cause without waiting.
		if err := m.checkReplicaSpace(ctx, p); err != nil {
			return err
		}
		return fmt.Errorf("the replica on node %d is down or lagging: wait until it has caught up, %s",
			r.Node, laggingRemedy)
	}
	return nil
}
