package handler

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// newReassignmentRequest returns a request that assigns t-0 to the given replicas.
func newReassignmentRequest(replicas ...int32) *kmsg.AlterPartitionAssignmentsRequest {
	return &kmsg.AlterPartitionAssignmentsRequest{
		TimeoutMillis: hangTimeoutMillis,
		Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
		}},
	}
}

func TestResizeTagChangesReplicationFactor(t *testing.T) {
	const grown = `{"From":[1,2,3],"To":[1,2,3,4]}`
	for name, test := range map[string]struct {
		tag        string
		wantErr    error
		wantResult string
		wantVoters int
	}{
		"growth":         {tag: `{"Voters":4}`, wantResult: grown, wantVoters: 4},
		"dry run":        {tag: `{"Voters":4,"DryRun":true}`, wantResult: grown, wantVoters: 3},
		"too few nodes":  {tag: `{"Voters":5}`, wantErr: kerr.InvalidReplicationFactor, wantVoters: 3},
		"no voter count": {tag: `{}`, wantErr: kerr.InvalidReplicationFactor, wantVoters: 3},
		"malformed tag":  {tag: `4`, wantErr: kerr.InvalidRequest, wantVoters: 3},
	} {
		t.Run(name, func(t *testing.T) {
			c := &limitedCluster{newFakeCluster(t, 4), 1000}
			request := newReassignmentRequest(-1)
			request.UnknownTags.Set(clusterinfo.ResizeTag, []byte(test.tag))

			response := callHandler[*kmsg.AlterPartitionAssignmentsResponse](t, c, alterPartitionAssignments, request)

			if _, found := clusterinfo.FindResizeTag(&response.UnknownTags); !found {
				t.Error("the response lacks the tag")
			}
			p := response.Topics[0].Partitions[0]
			if got := kerr.ErrorForCode(p.ErrorCode); got != test.wantErr {
				t.Errorf("got error %v, want %v", got, test.wantErr)
			}
			if got, _ := clusterinfo.FindResizeTag(&p.UnknownTags); string(got) != test.wantResult {
				t.Errorf("got result %q, want %q", got, test.wantResult)
			}
			if got := c.Image().Partition("t", 0).ReplicationFactor(); got != test.wantVoters {
				t.Errorf("got %d voters, want %d", got, test.wantVoters)
			}
		})
	}
}

func TestReassignmentReportsListedReadReplica(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 4), 1000}
	p := c.Image().Partition("t", 0)
	targets := append(p.TargetsForVoters(p.VoterNodes()), metadata.Target{Node: 4, Role: metadata.Reader})
	c.mustSubmit(t, metadata.Command{AlterReplicas: &metadata.AlterReplicas{RaftGroup: p.RaftGroup, Targets: targets}})

	request := newReassignmentRequest(1, 2, 3, 4)
	response := callHandler[*kmsg.AlterPartitionAssignmentsResponse](t, c, alterPartitionAssignments, request)

	const want = "node 4 remains a read replica"
	got := response.Topics[0].Partitions[0].ErrorMessage
	if got == nil {
		t.Fatalf("got no message, want %q", want)
	}
	if !strings.Contains(*got, want) {
		t.Errorf("got message %q, want %q", *got, want)
	}
}
