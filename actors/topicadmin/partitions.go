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
	if err := checkPartitionCount(c, t, count); err != nil {
		return err
	}

	first := t.Partitions[0]
	if placement != nil && len(placement) != added {
		return protocol.Errorf(kerr.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.",
			added, len(placement))
	}

	eligibleNodes := c.Image().NumPlacementNodes()
	replicas := max(first.ReplicationFactor(), min(first.TargetVoters, eligibleNodes))
	if placement == nil {
		if err := supervisor.CheckReplicationFactor(replicas, eligibleNodes); err != nil {
			return err
		}
	} else if rejected := c.Image().ValidatePlacement(placement, first.ReplicationFactor()); rejected != nil {
		return rejected
	}
	if err := c.Image().CheckSettingsMatch(placement...); err != nil {
		return err
	}

	readers := len(first.Replicas) - first.ReplicationFactor()
	if err := budget.reserveReplicas(c, added*(replicas+readers)); err != nil || validateOnly {
		return err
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
	return addReadOnlyReplicas(ctx, c, t.Name, current, readers)
}

// checkPartitionCount returns an error if t cannot grow to count partitions.
func checkPartitionCount(c Cluster, t *metadata.Topic, count int) *protocol.Error {
	current := len(t.Partitions)
	switch added := count - current; {
	case added == 0:
		return protocol.Errorf(kerr.InvalidPartitions, "Topic already has %d partition(s).", current)
	case added < 0:
		return protocol.Errorf(kerr.InvalidPartitions,
			"The topic %s currently has %d partition(s); %d would not be an increase.", t.Name, current, count)
	case added > MaxPartitionsPerRequest:
		return ErrTooManyPartitions
	case t.Mirror.Active():
		return nil // A mirror must follow its source.
	}
	return cmp.Or(c.Image().CheckOperation(t, metadata.OpCreatePartitions),
		partitionCount.check(c, t.Name, int64(current), int64(count)))
}

// addReadOnlyReplicas adds read-only replicas to each partition with index from or higher.
func addReadOnlyReplicas(ctx context.Context, c Cluster, topic string, from, readers int) error {
	image := c.Image()
	if readers == 0 || image.Topics[topic] == nil { // The topic can be deleted concurrently.
		return nil
	}

	added := *image.Topics[topic]
	added.Partitions = added.Partitions[min(from, len(added.Partitions)):]
	requests, err := supervisor.ReadReplicaRequests(image, &added, readers)
	if err == nil {
		err = placeAll(ctx, c, requests)
	}
	if err != nil {
		return protocol.Errorf(kerr.InvalidReplicationFactor,
			"the partitions were added, but adding their %d read-only replicas failed; run "+
				"`troupe topic alter %s --read-replicas %d` to retry: %v",
			readers, topic, readers, err)
	}
	return nil
}

// SetReadOnlyReplicas sets the number of read-only replicas for every partition of a topic.
func SetReadOnlyReplicas(ctx context.Context, c Cluster, topic string, readers int) error {
	image := c.Image()
	t := image.Topics[topic]
	if t == nil {
		return errUnknownTopic(topic)
	}

	requests, err := supervisor.ReadReplicaRequests(image, t, readers)
	if err != nil {
		return err
	}

	added := 0
	for _, p := range t.Partitions {
		added += p.ReplicationFactor() + readers - len(p.Replicas)
	}
	if err := (&Budget{Caller: metadata.CallerOf(ctx)}).reserveReplicas(c, added); err != nil {
		return err
	}

	return placeAll(ctx, c, requests)
}

// placeAll sends the requests to the supervisor concurrently and returns the first error.
func placeAll(ctx context.Context, c Cluster, requests []supervisor.Request) error {
	failed := make([]error, len(requests))
	actors.RunInBatches(c.Runtime(), len(requests), maxConcurrentCommands, func(i int) {
		failed[i] = metadata.CommandError(c.Place(ctx, requests[i]))
	})
	return cmp.Or(failed...)
}

func errUnknownTopic(name string) error {
	return protocol.Errorf(kerr.UnknownTopicOrPartition, "The topic '%s' does not exist.", name)
}
