package handler

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// newClusterWithSecretTopic returns a cluster with topics "t" (one partition) and "secret" (two).
// The intruder has no access to topics with the prefix "secret".
func newClusterWithSecretTopic(t *testing.T) *multiUserCluster {
	a := newMultiUserCluster(t)
	a.denied = func(c authz.Client, _ authz.Operation, to authz.Resource) bool {
		return c == intruder && to.Kind == authz.Topic && strings.HasPrefix(to.Name, "secret")
	}
	create := &metadata.CreateTopic{
		Name:      "secret",
		ID:        metadata.TopicID{2},
		Placement: [][]metadata.NodeID{{1, 2, 3}, {1, 2, 3}},
	}
	if r, err := a.Submit(t.Context(), metadata.Command{CreateTopic: create}); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	return a
}

func containsSecret(r kmsg.Response) bool { return bytes.Contains(r.AppendTo(nil), []byte("secret")) }

// A member that joins with an older topology is authorized for that topology, but receives the
// status of the group's topology.
func TestStreamsStatusHidesUnauthorizedTopics(t *testing.T) {
	copartition := func(sources, repartitions []int16) []topology.CopartitionGroup {
		return []topology.CopartitionGroup{{SourceTopics: sources, RepartitionSourceTopics: repartitions}}
	}
	for name, c := range map[string]struct {
		subtopology topology.Subtopology
		status      topology.Status
	}{
		"missing source topic": {topology.Subtopology{SourceTopics: []string{"open", "secret-merger"}},
			topology.MissingSourceTopics},
		"missing changelog topic": {topology.Subtopology{SourceTopics: []string{"t"},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: "secret-log", ReplicationFactor: 9}}},
			topology.MissingInternalTopics},
		"changelog partition count mismatch": {topology.Subtopology{SourceTopics: []string{"t"},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: "secret"}}}, topology.IncorrectlyPartitioned},
		"sources differ": {topology.Subtopology{SourceTopics: []string{"t", "secret"},
			CopartitionGroups: copartition([]int16{0, 1}, nil)}, topology.IncorrectlyPartitioned},
		"repartition topic mismatch": {topology.Subtopology{SourceTopics: []string{"t"},
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "secret-between", NumPartitions: 3}},
			CopartitionGroups:       copartition([]int16{0}, []int16{0})}, topology.IncorrectlyPartitioned},
	} {
		t.Run(name, func(t *testing.T) {
			a := newClusterWithSecretTopic(t)
			ownerMember := a.newStreamsMember(owner, "own", 1, "t")
			ownerMember.topology.Subtopologies[0] = c.subtopology
			if out := ownerMember.heartbeat(); !containsSecret(out) {
				t.Errorf("owner got status %+v, want it to name the secret topic", out.Status)
			}
			other := a.newStreamsMember(intruder, "other", 0, "t")
			for range 2 {
				out := other.heartbeat()
				has := slices.ContainsFunc(out.Status, func(s kmsg.StreamsGroupHeartbeatResponseStatus) bool {
					return s.StatusCode == int8(c.status)
				})
				if !has || containsSecret(out) {
					t.Errorf("intruder got %+v, want the status without the secret topic", out.Status)
				}
			}
		})
	}
}

// A member receives the endpoints of the topics that it may describe once, and again when it gains
// access to more topics.
func TestStreamsEndpointsHideUnauthorizedTopics(t *testing.T) {
	a := newClusterWithSecretTopic(t)
	ownerMember, other := a.newStreamsMember(owner, "own", 1, "t"), a.newStreamsMember(intruder, "other", 0, "t")
	ownerMember.topology.Subtopologies[0].SourceTopics = []string{"secret", "t"}
	ownerMember.heartbeat()
	out := other.heartbeat()
	if all := out.PartitionsByUserEndpoint; containsSecret(out) || len(all) != 2 || len(all[1].ActivePartitions) != 1 {
		t.Errorf("intruder got endpoints %+v, want only topic t", all)
	}
	if all := other.heartbeat().PartitionsByUserEndpoint; all != nil {
		t.Errorf("intruder received unchanged endpoints again: %+v", all)
	}
	if out := ownerMember.heartbeat(); !containsSecret(out) || ownerMember.endpointEpoch == other.endpointEpoch {
		t.Errorf("owner got endpoints %+v at epoch %d, want the secret topic and an epoch other than %d",
			out.PartitionsByUserEndpoint, ownerMember.endpointEpoch, other.endpointEpoch)
	}
	a.denied = func(authz.Client, authz.Operation, authz.Resource) bool { return false }
	if out := other.heartbeat(); !containsSecret(out) {
		t.Errorf("after access was granted: got endpoints %+v, want the secret topic", out.PartitionsByUserEndpoint)
	}
}

// Standby partitions are also filtered, without modifying the endpoints shared with other members.
func TestStreamsStandbysHideUnauthorizedTopics(t *testing.T) {
	all := []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{{
		StandbyPartitions: []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition{{Topic: "secret"},
			{Topic: "t"}},
	}}
	out := &kmsg.StreamsGroupHeartbeatResponse{PartitionsByUserEndpoint: all}
	streams.FilterEndpoints(new(kmsg.StreamsGroupHeartbeatRequest), out, func(topic string) bool {
		return topic == "secret"
	})
	if containsSecret(out) || len(out.PartitionsByUserEndpoint[0].StandbyPartitions) != 1 ||
		all[0].StandbyPartitions[0].Topic != "secret" {
		t.Errorf("got input %+v and output %+v, want the secret topic only in the input",
			all, out.PartitionsByUserEndpoint)
	}
}

// An unauthorized topic stays hidden while a member subscribes to it, and after the member unsubscribes.
func TestShareGroupDescribeHidesUnauthorizedTopics(t *testing.T) {
	a, request := newClusterWithSecretTopic(t), kmsg.NewPtrShareGroupHeartbeatRequest()
	subscribe := func(topic string) {
		request.GroupID, request.MemberID, request.SubscribedTopicNames = "g", "m", []string{topic}
		request.MemberEpoch = a.sendAs(owner, request).(*kmsg.ShareGroupHeartbeatResponse).MemberEpoch
	}
	subscribe("secret")
	describe := &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"g"}}
	if out := a.sendAs(owner, describe); !containsSecret(out) {
		t.Fatalf("owner got %+v, want the secret topic", out)
	}
	out := a.sendAs(intruder, describe).(*kmsg.ShareGroupDescribeResponse)
	if containsSecret(out) || out.Groups[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
		t.Errorf("intruder got %+v, want TOPIC_AUTHORIZATION_FAILED without the secret topic", out.Groups)
	}
	subscribe("t")
	if out := a.sendAs(intruder, describe); containsSecret(out) {
		t.Errorf("intruder got %+v after the member unsubscribed, want no secret topic", out)
	}
}
