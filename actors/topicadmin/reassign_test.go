package topicadmin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestReassign(t *testing.T) {
	c := newFakeCluster(t, 4)
	move := func(resize bool, nodes ...metadata.NodeID) error {
		r := Reassignment{Topic: "t", Nodes: nodes, AllowResize: resize}
		return Reassign(t.Context(), c, r)
	}
	replicas := func() string { return fmt.Sprint(c.Image().Partition("t", 0).Reassignment()) }
	assertKafkaError(t, "cancel without reassignment",
		move(true), kerr.NoReassignmentInProgress, "not being reassigned")
	assertKafkaError(t, "empty replica list", move(true, []metadata.NodeID{}...),
		kerr.InvalidReplicaAssignment, "at least one replica")
	assertKafkaError(t, "unknown node",
		move(true, 1, 2, 9), kerr.InvalidReplicaAssignment, "node 9 is not in the cluster")
	assertKafkaError(t, "duplicate node", move(true, 1, 2, 2), kerr.InvalidReplicaAssignment, "listed twice")
	assertKafkaError(t, "negative node ID", move(true, 1, 2, -3), kerr.InvalidReplicaAssignment, "negative node ID")
	assertKafkaError(t, "disallowed replication factor change",
		move(false, 1, 2), kerr.InvalidReplicationFactor, "from 3 to 2")
	assertKafkaError(t, "an unknown topic", Reassign(t.Context(), c, Reassignment{Topic: "nope"}),
		kerr.UnknownTopicOrPartition, "")
	assertKafkaError(t, "an unknown partition", Reassign(t.Context(), c, Reassignment{Topic: "t", Partition: 7}),
		kerr.UnknownTopicOrPartition, "")
	if got := replicas(); got != "{[1 2 3] [] []}" {
		t.Fatalf("rejected requests changed the assignment to %s", got)
	}
	assertKafkaError(t, "valid reassignment", move(false, 4, 2, 3), nil, "")
	if got := replicas(); got != "{[4 2 3 1] [4] [1]}" {
		t.Errorf("unexpected assignment during reassignment: %s", got)
	}
	assertKafkaError(t, "cancel", move(true), nil, "")
	if got := replicas(); got != "{[1 2 3] [] []}" {
		t.Errorf("unexpected assignment after cancellation: %s", got)
	}
	assertKafkaError(t, "second cancel", move(true), kerr.NoReassignmentInProgress, "")
}

func TestReductionToTwoVotersIsRejectedWhileFactorIsRaised(t *testing.T) {
	for name, reduce := range map[string]func(Cluster) error{
		"reassignment": func(c Cluster) error {
			return Reassign(t.Context(), c, Reassignment{Topic: "t", Nodes: []metadata.NodeID{1, 2}, AllowResize: true})
		},
		"resize": func(c Cluster) error {
			_, _, err := Resize{Topic: "t", Voters: 2}.Commit(t.Context(), c)
			return err
		},
		"preview": func(c Cluster) error {
			isUsable := func(metadata.NodeID) bool { return true }
			_, _, err := Resize{Topic: "t", Voters: 2}.Preview(c, new(supervisor.Placer), isUsable)
			return err
		},
	} {
		c := newFakeCluster(t, 3)
		assertKafkaError(t, name, reduce(c), kerr.PolicyViolation, "declare replication factor 3")
		if got := c.Image().Partition("t", 0).ReplicationFactor(); got != 3 {
			t.Errorf("%s: the rejected request left %d voters", name, got)
		}

		// The fake cluster elects no leader, which a resize needs to select the remaining voters.
		c.configure(t, map[string]string{configdef.RaiseTwoReplicas: "false"})
		if err := reduce(c); err != nil && !strings.Contains(err.Error(), "leader") {
			t.Errorf("%s without raising: %v", name, err)
		}
	}
}

func TestPartitionWithTwoVotersCanMoveWhileFactorIsRaised(t *testing.T) {
	c := newEmptyCluster(t, 4)
	c.mustSubmit(t, metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: "t", ID: metadata.TopicID{1}, Placement: assignment{{1, 2}},
	}})

	for _, step := range []struct {
		name  string
		nodes []metadata.NodeID
	}{
		{"add a voter", []metadata.NodeID{1, 2, 3}},
		{"cancel", nil},
		{"add a voter again", []metadata.NodeID{1, 2, 4}},
		{"redirect the unfinished move", []metadata.NodeID{1, 4}},
	} {
		err := Reassign(t.Context(), c, Reassignment{Topic: "t", Nodes: step.nodes, AllowResize: true})
		assertKafkaError(t, step.name, err, nil, "")
	}
}

// Resubmitting the replica list from Metadata does not promote a read-only replica to a voter.
func TestReassignPreservesReadOnlyReplicas(t *testing.T) {
	for _, test := range []struct {
		nodes []metadata.NodeID
		want  string
	}{
		{[]metadata.NodeID{1, 2, 3, 4}, "{[1 2 3] [] []} readers [4]"},
		{[]metadata.NodeID{3, 4, 2, 1}, "{[3 2 1] [] []} readers [4]"},
		{[]metadata.NodeID{1, 2, 3}, "{[1 2 3] [] []} readers [4]"},
		{[]metadata.NodeID{1, 2, 4}, "{[1 2 4 3] [4] [3]} readers []"},
	} {
		c := newFakeCluster(t, 4)
		c.addReadOnlyReplica(t)
		r := Reassignment{Topic: "t", Nodes: test.nodes}
		assertKafkaError(t, fmt.Sprint(test.nodes), Reassign(t.Context(), c, r), nil, "")
		p := c.Image().Partition("t", 0)
		if got := fmt.Sprintf("%v readers %v",
			p.Reassignment(), p.ReadOnlyNodes(p.Reassignment().Replicas)); got != test.want {
			t.Errorf("%v: %s, want %s", test.nodes, got, test.want)
		}
	}
}

// A voter that is being replaced on the same node after data loss still counts toward the
// replication factor.
func TestReassignCountsReplacedVoters(t *testing.T) {
	c := newFakeCluster(t, 4)
	c.addReadOnlyReplica(t)
	p := c.Image().Partition("t", 0)
	lost := metadata.Command{
		ReplaceReplica: &metadata.ReplaceReplica{RaftGroup: p.RaftGroup, Replica: p.Replicas[0].ID},
	}
	if r, err := c.Submit(t.Context(), lost); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	if got := c.Image().Partition("t", 0).Reassignment(); len(got.Adding)+len(got.Removing) > 0 {
		t.Errorf("in-place replacement is reported as a reassignment: %v", got)
	}
	r := Reassignment{Topic: "t", Nodes: []metadata.NodeID{2, 1, 4}, AllowResize: true}
	assertKafkaError(t, "two voters and the reader",
		Reassign(t.Context(), c, r), nil, "")
	if p := c.Image().Partition("t", 0); p.ReplicationFactor() != 3 {
		t.Errorf("%d voters, want 3: %v readers %v",
			p.ReplicationFactor(), p.Reassignment(), p.ReadOnlyNodes(p.Reassignment().Replicas))
	}
}
