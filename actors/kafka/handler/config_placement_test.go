package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestRequestsRespectCordon(t *testing.T) {
	c, ctx := &limitedCluster{newFakeCluster(t, 3), 1000}, t.Context()
	cordon := map[string]*string{configdef.CordonedLogDirs: new("*")}
	if checkPlacementSettings(ctx, c, metadata.DefaultNode, cordon) == nil {
		t.Error("accepted a cluster-wide cordon")
	}
	c.mustSubmit(t, metadata.Command{AlterConfigs: &metadata.AlterConfigs{Node: new(metadata.NodeID(3)), Set: cordon}})
	create := func(replicas int, placement ...[]metadata.NodeID) error {
		_, err := topicadmin.Create(ctx, c,
			topicadmin.NewTopic{Name: "n", Partitions: 1, Replicas: replicas, Placement: placement})
		return err
	}
	check := func(err error, want int16) {
		t.Helper()
		if protocol.Code(err) != want {
			t.Fatalf("got %v, want code %d", err, want)
		}
	}
	nodes, invalid := []metadata.NodeID{1, 3}, kerr.InvalidReplicaAssignment.Code
	check(create(-1), kerr.InvalidReplicationFactor.Code)
	check(create(-1, nodes), invalid)
	check(create(2), 0)
	check(topicadmin.EnsureInternal(ctx, c, metadata.TransactionState), 0)
	check(topicadmin.Reassign(ctx, c, topicadmin.Reassignment{Topic: "n", Nodes: nodes}), invalid)
	check(topicadmin.AddPartitions(ctx, c, c.Image().Topics["n"], 2, [][]metadata.NodeID{nodes}, nil, false), invalid)
	check(topicadmin.SetReadOnlyReplicas(ctx, c, "n", 1), kerr.InvalidReplicationFactor.Code)
}

func TestTwoReplicasAreRaisedUnlessAssigned(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	for n, want := range map[*topicadmin.NewTopic]int{
		{Name: "requested", Partitions: 1, Replicas: 2}:                   3,
		{Name: "default", Partitions: 1, Replicas: -1, TargetReplicas: 2}: 3,
		{Name: "assigned", Placement: [][]metadata.NodeID{{1, 2}}}:        2,
	} {
		if _, err := topicadmin.Create(t.Context(), c, *n); err != nil {
			t.Fatal(err)
		}
		if p := c.Image().Partition(n.Name, 0); len(p.Replicas) != want || p.TargetVoters > want {
			t.Errorf("%s: got %+v, want %d replicas", n.Name, p, want)
		}
	}
}
