package controller

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Promote turns the partition's read-only replica on the given node into an additional voter.
func (ctl *Controller) Promote(ctx context.Context, topic string, partition int32, node metadata.NodeID) error {
	p := ctl.nodeCtx.Image().Partition(topic, partition)
	if p == nil {
		return errNoTopic(topic)
	}

	c := metadata.AlterReplicas{RaftGroup: p.RaftGroup, TargetVoters: p.ReplicationFactor() + 1}
	found := false
	for _, r := range p.Replicas {
		role := r.Role
		if r.Node == node && role == metadata.Reader {
			role = metadata.Voter
			found = true
		}
		c.Targets = append(c.Targets, metadata.Target{Node: r.Node, Role: role})
		c.ExpectedReplicas = append(c.ExpectedReplicas, r.ID)
	}
	if !found {
		return protocol.Errorf(kerr.InvalidRequest, "%s-%d has no read-only replica on node %d", topic, partition, node)
	}

	return ctl.Metadata.Commit(ctx, metadata.Command{AlterReplicas: &c})
}

func errNoTopic(topic string) error {
	return protocol.Errorf(kerr.UnknownTopicOrPartition, "topic %q or the requested partition does not exist", topic)
}

// ReplicaStatus is the replication status of one partition replica.
type ReplicaStatus struct {
	Partition int32
	Node      metadata.NodeID
	Replica   storage.ReplicaID
	Role      string // leader, voter or reader
	Up        bool
	InSync    bool
	Pending   bool  // has not reached its assigned role yet
	Leaving   bool  // a voter that is removed when the current move finishes
	Lag       int64 // -1 if the leader did not report it
	LagMS     int64
}

// Topic returns the status of a topic's replicas, ordered by partition and leader preference. Leaving
// voters follow the other replicas of their partition.
func (ctl *Controller) Topic(ctx context.Context, topic string) ([]ReplicaStatus, error) {
	t := ctl.nodeCtx.Image().Topics[topic]
	if t == nil {
		return nil, errNoTopic(topic)
	}

	all := []ReplicaStatus{}
	for _, p := range t.Partitions {
		leader := ctl.Leaders.LeaderOf(p.RaftGroup)
		quorum, _ := ctl.Quorums.QuorumStatus(ctx, p.RaftGroup) // on error, lag is reported as unknown
		removing := p.Reassignment().Removing
		for at, r := range p.Members() {
			// During a move, the leaving voters can include the leader and every replica that has
			// data, so they are listed too.
			leaving := at >= len(p.Replicas)
			if leaving && (r.Lost || !slices.Contains(removing, r.Node)) {
				continue
			}

			status := ReplicaStatus{
				Partition: p.Index,
				Node:      r.Node,
				Replica:   r.ID,
				Role:      "voter",
				Up:        ctl.nodeCtx.Alive(r.Node),
				Pending:   r.Pending && !leaving,
				Leaving:   leaving,
				Lag:       -1,
			}
			switch {
			case r.Role == metadata.Reader:
				status.Role = "reader"
			case leader.Known && leader.Node == r.Node:
				status.Role = "leader"
			}

			i := slices.IndexFunc(quorum.Members, func(m clusterinfo.ReplicaProgress) bool { return m.Replica == r.ID })
			if i >= 0 {
				m := quorum.Members[i]
				status.Lag = int64(m.Lag)
				status.LagMS = m.LagTime.Milliseconds()
				isNear := m.Lag == 0 || (!r.Pending && m.Lag <= maxInSyncLagEntries) // a new replica may be empty
				status.InSync = (m.RecentActive && isNear) || slices.Contains(leader.InSync, r.Node)
			}
			all = append(all, status)
		}
	}
	return all, nil
}

// maxInSyncLagEntries is the maximum lag at which a recently active replica is reported as in sync.
const maxInSyncLagEntries = 64
