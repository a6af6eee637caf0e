package topicadmin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestUnmatchedNodeReceivesNoReplicas(t *testing.T) {
	c := newFakeCluster(t, 3)
	c.restartWith(t, 4, "min.insync.replicas=2")
	nodes := []metadata.NodeID{1, 2, 4}
	const reason = "troupe config alter broker all --set"

	topic := NewTopic{Name: "u", Partitions: 1, Replicas: 3, Placement: [][]metadata.NodeID{nodes}}
	assertKafkaError(t, "new topic", topic.Plan(c), kerr.InvalidReplicaAssignment, reason)

	err := AddPartitions(t.Context(), c, c.Image().Topics["t"], 2, [][]metadata.NodeID{nodes}, nil, true)
	assertKafkaError(t, "new partition", err, kerr.InvalidReplicaAssignment, reason)

	err = Reassign(t.Context(), c, Reassignment{Topic: "t", Nodes: nodes})
	assertKafkaError(t, "reassignment", err, kerr.InvalidReplicaAssignment, reason)

	err = supervisor.CheckDecommission(c.Image(), func(metadata.NodeID) bool { return true }, 3)
	assertKafkaError(t, "decommission", err, kerr.InvalidReplicationFactor, reason)
}
