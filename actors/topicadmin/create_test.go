package topicadmin

import (
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// One in 64 random IDs would start with a dash and be parsed as a command-line flag.
func TestGeneratedIDsHaveNoLeadingDash(t *testing.T) {
	for range 5000 {
		id := new(NewTopic).command().ID
		if text := base64.RawURLEncoding.EncodeToString(id[:]); text[0] == '-' {
			t.Fatalf("ID %s starts with a dash", text)
		}
	}
}

func TestCreateValidationErrors(t *testing.T) {
	c := newFakeCluster(t, 5)
	c.mustSubmit(t, metadata.Command{
		CreateTopic: &metadata.CreateTopic{
			Name: "a.b", ID: metadata.TopicID{2}, Placement: [][]metadata.NodeID{{1}},
		},
	})
	c.mustSubmit(t, metadata.Command{DrainNode: &metadata.DrainNode{Node: 4}})
	c.mustSubmit(t, metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 5}})
	for _, tc := range []struct {
		name      string
		placement assignment
		want      *kerr.Error
		text      string
	}{
		{"n", assignment{{1, 9}}, kerr.InvalidReplicaAssignment,
			"includes broker 9, but no such broker is registered"},
		{"n", assignment{{1, 1}}, kerr.InvalidReplicaAssignment, "includes the broker 1 more than once"},
		{"n", assignment{{}}, kerr.InvalidReplicaAssignment, "empty replica list"},
		{"n", assignment{{1, 2}, {}}, kerr.InvalidReplicaAssignment, "empty replica list"},
		{"n", assignment{{1, 2}, {3}}, kerr.InvalidReplicaAssignment,
			"a partition with 1 replica(s), but this is not consistent"},
		{"n", assignment{{4}}, kerr.InvalidReplicaAssignment, "node 4 is draining"},
		{"n", assignment{{1, 5}}, kerr.InvalidReplicaAssignment, "node 5 is replacing"},
		{"a_b", assignment{{1}}, kerr.InvalidTopicException, "Topic 'a_b' collides with existing topic: a.b"},
		{"t", assignment{{1}}, kerr.TopicAlreadyExists, "Topic 't' already exists."},
	} {
		n := NewTopic{Name: tc.name, Placement: tc.placement}
		assertKafkaError(t, fmt.Sprint(tc.name, tc.placement), n.Plan(c), tc.want, tc.text)
	}
}

// The cluster has capacity for 3,000 replicas, of which topic t uses 3.
func TestBudgetCoversAllTopicsOfRequest(t *testing.T) {
	c, budget := newFakeCluster(t, 3), new(Budget)
	plan := func(partitions int) error {
		return (&NewTopic{Name: "n", Partitions: partitions, Replicas: 3, Budget: budget}).Plan(c)
	}
	assertKafkaError(t, "above the capacity", plan(1000), kerr.PolicyViolation, "memory")
	assertKafkaError(t, "at the capacity", plan(999), nil, "")
	assertKafkaError(t, "another topic", plan(1), kerr.PolicyViolation, "memory")
}

func TestCreateReservedAndExistingNames(t *testing.T) {
	c := newFakeCluster(t, 3)
	for _, tc := range []struct {
		name       string
		partitions int
		replicas   int
		policy     string
		want       *kerr.Error
	}{
		{"t", 1, 4, "", kerr.TopicAlreadyExists},
		{"t", 0, 1, "invalid", kerr.TopicAlreadyExists},
		{"__cluster_metadata", 1, 1, "", kerr.InvalidRequest},
		{metadata.ConsumerOffsets, 5, 3, "compact,delete", kerr.InvalidConfig},
		{metadata.ConsumerOffsets, 5000, 3, "", kerr.PolicyViolation},
		{metadata.ConsumerOffsets, 5, 3, "compact", nil},
		{metadata.ConsumerOffsets, 5, 3, "", kerr.TopicAlreadyExists},
		{metadata.TransactionState, -1, -1, "", nil},
	} {
		n := NewTopic{Name: tc.name, Partitions: tc.partitions, Replicas: tc.replicas, AllowCustomLayout: true}
		if tc.policy != "" {
			n.Configs = map[string]string{"cleanup.policy": tc.policy}
		}
		n.ApplyInternalDefaults(c)
		_, err := Create(t.Context(), c, n)
		assertKafkaError(t, fmt.Sprint(tc), err, tc.want, "")
	}
	for name, partitions := range map[string]int{metadata.ConsumerOffsets: 5, metadata.TransactionState: 50} {
		topic := c.Image().Topics[name]
		if topic == nil || !topic.Internal || len(topic.Partitions) != partitions || topic.Settings().Policy.Delete {
			t.Errorf("%s: got %+v, want a compacted internal topic with %d partitions", name, topic, partitions)
		}
	}
}

// If too few nodes exist for the default replication factor, the topic records that factor as its
// target. Added partitions inherit it.
func TestTargetReplicationFactorIsRecorded(t *testing.T) {
	c := newEmptyCluster(t, 1)
	if err := Ensure(t.Context(), c, "n", nil); err != nil {
		t.Fatal(err)
	}
	c.register(t, 2)
	if err := AddPartitions(t.Context(), c, c.Image().Topics["n"], 2, nil, nil, false); err != nil {
		t.Fatal(err)
	}
	for i, voters := range []int{1, 2} {
		if p := c.Image().Partition("n", int32(i)); p.ReplicationFactor() != voters || p.TargetVoters != 3 {
			t.Errorf("partition %d: %+v", i, p)
		}
	}
	// An explicit assignment replaces the target.
	r := Reassignment{Topic: "n", Nodes: []metadata.NodeID{1, 2}, AllowResize: true}
	if err := Reassign(t.Context(), c, r); err != nil {
		t.Fatal(err)
	}
	if p := c.Image().Partition("n", 0); p.TargetVoters != 2 {
		t.Errorf("%+v", p)
	}
}

func TestRequestsRespectCordon(t *testing.T) {
	c, ctx := newFakeCluster(t, 3), t.Context()
	cordon := map[string]*string{configdef.CordonedLogDirs: new("*")}
	c.mustSubmit(t, metadata.Command{AlterConfigs: &metadata.AlterConfigs{Node: new(metadata.NodeID(3)), Set: cordon}})
	create := func(replicas int, placement ...[]metadata.NodeID) error {
		_, err := Create(ctx, c,
			NewTopic{Name: "n", Partitions: 1, Replicas: replicas, Placement: placement})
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
	check(EnsureInternal(ctx, c, metadata.TransactionState), 0)
	check(Reassign(ctx, c, Reassignment{Topic: "n", Nodes: nodes}), invalid)
	check(AddPartitions(ctx, c, c.Image().Topics["n"], 2, [][]metadata.NodeID{nodes}, nil, false), invalid)
	check(SetReadOnlyReplicas(ctx, c, "n", 1), kerr.InvalidReplicationFactor.Code)
}

func TestTwoReplicasAreRaisedUnlessAssigned(t *testing.T) {
	c := newFakeCluster(t, 3)
	for n, want := range map[*NewTopic]int{
		{Name: "requested", Partitions: 1, Replicas: 2}:                   3,
		{Name: "default", Partitions: 1, Replicas: -1, TargetReplicas: 2}: 3,
		{Name: "assigned", Placement: [][]metadata.NodeID{{1, 2}}}:        2,
	} {
		if _, err := Create(t.Context(), c, *n); err != nil {
			t.Fatal(err)
		}
		if p := c.Image().Partition(n.Name, 0); len(p.Replicas) != want || p.TargetVoters > want {
			t.Errorf("%s: got %+v, want %d replicas", n.Name, p, want)
		}
	}
}
