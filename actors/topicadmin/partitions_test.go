package topicadmin

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestAddPartitionsValidationErrors(t *testing.T) {
	c := newFakeCluster(t, 4)
	c.mustSubmit(t, metadata.Command{DrainNode: &metadata.DrainNode{Node: 4}})
	for _, tc := range []struct {
		count     int
		placement assignment
		want      *kerr.Error
		text      string
	}{
		{1, nil, kerr.InvalidPartitions, "Topic already has 1 partition(s)."},
		{0, nil, kerr.InvalidPartitions, "The topic t currently has 1 partition(s); 0 would not be an increase."},
		{3, assignment{{1, 2, 3}}, kerr.InvalidReplicaAssignment,
			"Attempted to add 2 additional partition(s), but only 1 assignment(s) were specified."},
		{2, assignment{{1, 2}}, kerr.InvalidReplicaAssignment, "not consistent with previous partitions, which have 3"},
		{2, assignment{{1, 2, 4}}, kerr.InvalidReplicaAssignment, "node 4 is draining"},
		{2, assignment{{1, 2, 9}}, kerr.InvalidReplicaAssignment, "no such broker is registered"},
		{1001, nil, kerr.PolicyViolation, "memory"},
		{MaxPartitionsPerRequest + 2, nil, kerr.PolicyViolation, "per request"},
	} {
		for _, validateOnly := range []bool{true, false} {
			err := AddPartitions(t.Context(), c, c.Image().Topics["t"], tc.count, tc.placement, nil, validateOnly)
			assertKafkaError(t, fmt.Sprint(tc.count, tc.placement, validateOnly), err, tc.want, tc.text)
		}
	}
}

// Adding partitions would map existing keys to coordinators that do not have their state.
func TestAddPartitionsRejectsInternalTopics(t *testing.T) {
	c := newFakeCluster(t, 3)
	for _, name := range []string{metadata.ConsumerOffsets, metadata.TransactionState, metadata.ShareGroupState} {
		if err := EnsureInternal(t.Context(), c, name); err != nil {
			t.Fatal(err)
		}
		assertKafkaError(t, name, AddPartitions(t.Context(), c, c.Image().Topics[name], 51, nil, nil, false),
			kerr.InvalidPartitions, "determines coordinator assignment")
	}
}

// New partitions get read-only replicas on nodes that host none of their voters. Existing
// partitions are unchanged.
func TestAddPartitionsAddsReadOnlyReplicas(t *testing.T) {
	c := newFakeCluster(t, 5)
	before := c.addReadOnlyReplica(t)
	placement := [][]metadata.NodeID{{4, 2, 3}, {1, 2, 4}}
	if err := AddPartitions(t.Context(), c, c.Image().Topics["t"], 3, placement, nil, false); err != nil {
		t.Fatal(err)
	}
	if now := c.Image().Partition("t", 0); now != before {
		t.Errorf("partition 0 was changed: %+v", now)
	}
	for i, nodes := range placement {
		p := c.Image().Partition("t", int32(i)+1)
		if len(p.Replicas) != 4 || p.ReplicationFactor() != 3 || p.Replicas[3].Role != metadata.Reader ||
			slices.Contains(nodes, p.Replicas[3].Node) || !p.Replicas[3].Pending {
			t.Errorf("partition %d: got replicas %+v, want 3 voters and a pending read-only replica on another node",
				i+1, p.Replicas)
		}
	}
}
