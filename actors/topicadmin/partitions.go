package topicadmin

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// maxConcurrentCommands is the number of metadata commands that one operation submits concurrently.
const maxConcurrentCommands = 64

// AddPartitions increases the partition count of t to count and waits for the new leaders. If placement
// is nil, the supervisor chooses the nodes. If validateOnly is set, nothing is committed.
func AddPartitions(
	ctx context.Context, c Cluster, t *metadata.Topic, count int, placement [][]metadata.NodeID, budget *Budget,
	validateOnly bool,
) error {
	current := len(t.Partitions)
	added := count - current
	switch {
	case added == 0:
		return protocol.Errorf(kerr.InvalidPartitions, "Topic already has %d partition(s).", current)
	case added < 0:
		return protocol.Errorf(kerr.InvalidPartitions,
			"The topic %s currently has %d partition(s); %d would not be an increase.", t.Name, current, count)
	case IsInternal(t.Name):
		return protocol.Errorf(kerr.InvalidPartitions,
			"cannot add partitions to %s: its partition count determines coordinator assignment", t.Name)
	}
	if added > MaxPartitionsPerRequest {
		return ErrTooManyPartitions
	}
	first := t.Partitions[0]
	if placement != nil && len(placement) != added {
		return protocol.Errorf(kerr.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.",
			added, len(placement))
	}
	eligibleNodes := c.Image().NumEligibleNodes()
	replicas := max(first.ReplicationFactor(), min(first.TargetVoters, eligibleNodes))
	if placement == nil {
		if err := supervisor.CheckReplicationFactor(replicas, eligibleNodes); err != nil {
			return err
		}
	} else if rejected := c.Image().ValidatePlacement(placement, first.ReplicationFactor()); rejected != nil {
		return rejected
	}
	if limitErr := budget.reserveReplicas(c, added*len(first.Replicas)); limitErr != nil {
		return limitErr
	}
	if validateOnly {
		return nil
	}
	command := &metadata.CreatePartitions{
		ID: t.ID, From: current, Placement: placement, TargetVoters: first.TargetVoters, Pin: placement != nil,
	}
	var err error
	if placement != nil {
		err = metadata.CommandError(c.Submit(ctx, metadata.Command{CreatePartitions: command}))
	} else {
		r := supervisor.Request{CreatePartitions: command, Partitions: added, ReplicationFactor: replicas}
		err = metadata.CommandError(c.Place(ctx, r))
	}
	if err != nil {
		return err
	}
	awaitLeaders(ctx, c, t.Name)
	return addReadOnlyReplicas(ctx, c, t.Name, current)
}

// addReadOnlyReplicas gives each partition with index from or higher the same number of read-only
// replicas as partition 0.
func addReadOnlyReplicas(ctx context.Context, c Cluster, topic string, from int) error {
	image := c.Image()
	t := image.Topics[topic]
	if t == nil {
		return nil // The topic was deleted concurrently.
	}
	readers := len(t.Partitions[0].Replicas) - t.Partitions[0].ReplicationFactor()
	if readers == 0 {
		return nil
	}
	added := *t
	added.Partitions = t.Partitions[from:]
	requests, err := supervisor.ReadReplicaRequests(image, &added, readers)
	if err == nil {
		failed := make([]error, len(requests))
		actors.RunInBatches(c.Runtime(), len(requests), maxConcurrentCommands, func(i int) {
			failed[i] = metadata.CommandError(c.Place(ctx, requests[i]))
		})
		err = cmp.Or(failed...)
	}
	if err != nil {
		return protocol.Errorf(kerr.InvalidReplicationFactor,
			"the partitions were added, but adding their %d read-only replicas failed; run "+
				"`troupe topic alter %s --read-replicas %d` to retry: %v",
			readers, topic, readers, err)
	}
	return nil
}
