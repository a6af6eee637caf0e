package handler

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// submitReassignment runs one entry of an AlterPartitionAssignments request.
func submitReassignment(
	ctx context.Context, c Cluster, topic string, want kmsg.AlterPartitionAssignmentsRequestTopicPartition,
	allowResize bool,
) error {
	return topicadmin.Reassign(ctx, c, topicadmin.Reassignment{
		Topic: topic, Partition: want.Partition, Nodes: nodeIDs(want.Replicas), AllowResize: allowResize,
	})
}

// rebalancingCluster applies an automatic move immediately before the first submitted command.
type rebalancingCluster struct {
	*fakeCluster
	move func()
}

func (c *rebalancingCluster) Submit(ctx context.Context, command metadata.Command) (metadata.Result, error) {
	c.move()
	c.move = func() {}
	return c.fakeCluster.Submit(ctx, command)
}

func TestReassignmentOverridesAutomaticMove(t *testing.T) {
	c := newFakeCluster(t, 5)
	isListed := func(topics ...kmsg.ListPartitionReassignmentsRequestTopic) bool {
		r := &kmsg.ListPartitionReassignmentsRequest{Topics: topics}
		return len(callHandler[*kmsg.ListPartitionReassignmentsResponse](t, c, listPartitionReassignments, r).Topics) > 0
	}
	racing := &rebalancingCluster{c, func() {
		p := c.Image().Partition("t", 0)
		c.mustSubmit(t, metadata.Command{AlterReplicas: &metadata.AlterReplicas{
			RaftGroup: p.RaftGroup, Targets: p.TargetsForVoters([]metadata.NodeID{1, 2, 4}),
		}})
		if isListed() || !isListed(kmsg.ListPartitionReassignmentsRequestTopic{Topic: "t", Partitions: []int32{0}}) {
			t.Error("an automatic move must be listed if and only if the request names its partition")
		}
	}}
	want := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Replicas: []int32{1, 2, 5}}
	if err := submitReassignment(t.Context(), racing, "t", want, false); err != nil {
		t.Fatal(err)
	}
	if p := c.Image().Partition("t", 0); !p.Pinned || p.Replicas[2].Node != 5 || !isListed() {
		t.Errorf("got %+v, want a pinned and listed move to node 5", p)
	}
}

func TestExplicitAssignmentsArePinned(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	callHandler[*kmsg.CreateTopicsResponse](t, c, createTopics, manualAssignmentRequest("n", false, []int32{1}))
	for _, more := range []kmsg.CreatePartitionsRequestTopic{
		{Count: 2},
		{Count: 3, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{1}}}},
	} {
		err := addPartitions(t.Context(), c, c.Image().Topics["n"], more, new(topicadmin.Budget), false)
		if err != nil {
			t.Fatal(err)
		}
	}
	for n, want := range []bool{true, false, true} {
		if got := c.Image().Partition("n", int32(n)).Pinned; got != want {
			t.Errorf("partition %d: Pinned = %v, want %v", n, got, want)
		}
	}
}

func TestReassignmentDistinguishesNullFromEmptyReplicas(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	for want, replicas := range map[*kerr.Error][]int32{
		kerr.NoReassignmentInProgress: nil, kerr.InvalidReplicaAssignment: {},
	} {
		r := &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: hangTimeoutMillis}
		r.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
		}}
		resp := callHandler[*kmsg.AlterPartitionAssignmentsResponse](t, c, alterPartitionAssignments, r)
		if got := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); got != want {
			t.Errorf("replicas %#v: got %v, want %v", replicas, got, want)
		}
	}
}
