package topicadmin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// registerPartitionDefault registers a node whose only known setting is num.partitions.
func (f *fakeCluster) registerPartitionDefault(t *testing.T, id metadata.NodeID, partitions string) {
	t.Helper()
	f.mustSubmit(t, metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{
		ID: id, Incarnation: uint64(id), Features: metadata.Features,
		Settings: map[string]string{"num.partitions": partitions},
	}}})
}

func TestUnmatchedNodeReceivesNoReplicas(t *testing.T) {
	c := newFakeCluster(t, 3)
	c.registerPartitionDefault(t, 1, "1")
	c.registerPartitionDefault(t, 4, "2")
	nodes := []metadata.NodeID{1, 2, 4}
	const reason = "cluster-wide settings"

	topic := NewTopic{Name: "u", Partitions: 1, Replicas: 3, Placement: [][]metadata.NodeID{nodes}}
	assertKafkaError(t, "new topic", topic.Plan(c), kerr.InvalidReplicaAssignment, reason)

	err := AddPartitions(t.Context(), c, c.Image().Topics["t"], 2, [][]metadata.NodeID{nodes}, nil, true)
	assertKafkaError(t, "new partition", err, kerr.InvalidReplicaAssignment, reason)

	err = Reassign(t.Context(), c, Reassignment{Topic: "t", Nodes: nodes})
	assertKafkaError(t, "reassignment", err, kerr.InvalidReplicaAssignment, reason)

	err = supervisor.CheckDecommission(c.Image(), func(metadata.NodeID) bool { return true }, 3)
	assertKafkaError(t, "decommission", err, kerr.InvalidReplicationFactor, reason)
}
