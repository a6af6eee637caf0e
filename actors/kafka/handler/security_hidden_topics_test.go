package handler

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/group/streams"
	"github.com/troupe-mq/troupe/protocol/group/topology"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// withSecret is a cluster with a topic secret of two partitions beside t, which has one. The
// intruder may do nothing to topics whose names begin so.
func withSecret(t *testing.T) *multiUserCluster {
	a := newMultiUserCluster(t)
	a.denied = func(c authz.Client, _ authz.Operation, to authz.Resource) bool {
		return c == intruder && to.Kind == authz.Topic && strings.HasPrefix(to.Name, "secret")
	}
	create := &metadata.CreateTopic{Name: "secret", ID: metadata.TopicID{2}, Placement: [][]metadata.NodeID{{1, 2, 3}, {1, 2, 3}}}
	if r, err := a.Submit(t.Context(), metadata.Command{CreateTopic: create}); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	return a
}

func tellsSecret(r kmsg.Response) bool { return bytes.Contains(r.AppendTo(nil), []byte("secret")) }

// Who joins with an older topology is asked for its rights to that one, and told of the group's.
func TestAStatusNamesNoHiddenTopic(t *testing.T) {
	together := func(sources, repartitions []int16) []topology.CopartitionGroup {
		return []topology.CopartitionGroup{{SourceTopics: sources, RepartitionSourceTopics: repartitions}}
	}
	for name, c := range map[string]struct {
		does   topology.Subtopology
		status topology.Status
	}{
		"a source is missing": {topology.Subtopology{SourceTopics: []string{"open", "secret-merger"}}, topology.MissingSourceTopics},
		"a changelog is missing": {topology.Subtopology{SourceTopics: []string{"t"},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: "secret-log", ReplicationFactor: 9}}}, topology.MissingInternalTopics},
		"a changelog has another size": {topology.Subtopology{SourceTopics: []string{"t"},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: "secret"}}}, topology.IncorrectlyPartitioned},
		"sources differ": {topology.Subtopology{SourceTopics: []string{"t", "secret"},
			CopartitionGroups: together([]int16{0, 1}, nil)}, topology.IncorrectlyPartitioned},
		"a repartition topic differs": {topology.Subtopology{SourceTopics: []string{"t"},
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "secret-between", NumPartitions: 3}},
			CopartitionGroups:       together([]int16{0}, []int16{0})}, topology.IncorrectlyPartitioned},
	} {
		t.Run(name, func(t *testing.T) {
			a := withSecret(t)
			own := a.newStreamsMember(owner, "own", 1, "t")
			own.topology.Subtopologies[0] = c.does
			if out := own.heartbeat(); !tellsSecret(out) {
				t.Errorf("the owner is told %+v", out.Status)
			}
			other := a.newStreamsMember(intruder, "other", 0, "t")
			for range 2 {
				out := other.heartbeat()
				has := slices.ContainsFunc(out.Status, func(s kmsg.StreamsGroupHeartbeatResponseStatus) bool { return s.StatusCode == int8(c.status) })
				if !has || tellsSecret(out) {
					t.Errorf("the intruder is told %+v", out.Status)
				}
			}
		})
	}
}

// A member learns where the partitions are of the topics that it may describe, once, and of the
// others when it may.
func TestEndpointsNameNoHiddenTopic(t *testing.T) {
	a := withSecret(t)
	own, other := a.newStreamsMember(owner, "own", 1, "t"), a.newStreamsMember(intruder, "other", 0, "t")
	own.topology.Subtopologies[0].SourceTopics = []string{"secret", "t"}
	own.heartbeat()
	out := other.heartbeat()
	if all := out.PartitionsByUserEndpoint; tellsSecret(out) || len(all) != 2 || len(all[1].ActivePartitions) != 1 {
		t.Errorf("the intruder is told %+v", all)
	}
	if all := other.heartbeat().PartitionsByUserEndpoint; all != nil {
		t.Errorf("the intruder is told again: %+v", all)
	}
	if out := own.heartbeat(); !tellsSecret(out) || own.endpointEpoch == other.endpointEpoch {
		t.Errorf("the owner is told %+v of epoch %d, and the intruder's is %d", out.PartitionsByUserEndpoint, own.endpointEpoch, other.endpointEpoch)
	}
	a.denied = func(authz.Client, authz.Operation, authz.Resource) bool { return false }
	if out := other.heartbeat(); !tellsSecret(out) {
		t.Errorf("who may know now is told %+v", out.PartitionsByUserEndpoint)
	}
}

// Copies of state are hidden as well, and the endpoints that others are told stay as they are.
func TestStandbysNameNoHiddenTopic(t *testing.T) {
	all := []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{{
		StandbyPartitions: []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition{{Topic: "secret"}, {Topic: "t"}},
	}}
	out := &kmsg.StreamsGroupHeartbeatResponse{PartitionsByUserEndpoint: all}
	streams.FilterEndpoints(new(kmsg.StreamsGroupHeartbeatRequest), out, func(topic string) bool { return topic == "secret" })
	if tellsSecret(out) || len(out.PartitionsByUserEndpoint[0].StandbyPartitions) != 1 || all[0].StandbyPartitions[0].Topic != "secret" {
		t.Errorf("of %+v is told %+v", all, out.PartitionsByUserEndpoint)
	}
}

// A member of a share group has a topic for a while after it has ceased to ask for it.
func TestAShareGroupNamesNoHiddenTopic(t *testing.T) {
	a, beat := withSecret(t), kmsg.NewPtrShareGroupHeartbeatRequest()
	for _, topic := range []string{"secret", "t"} {
		beat.GroupID, beat.MemberID, beat.SubscribedTopicNames = "g", "m", []string{topic}
		beat.MemberEpoch = a.sendAs(owner, beat).(*kmsg.ShareGroupHeartbeatResponse).MemberEpoch
	}
	describe := &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"g"}}
	if out := a.sendAs(owner, describe); !tellsSecret(out) {
		t.Fatalf("the owner is told %+v", out)
	}
	out := a.sendAs(intruder, describe).(*kmsg.ShareGroupDescribeResponse)
	if tellsSecret(out) || out.Groups[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
		t.Errorf("the intruder is told %+v", out.Groups)
	}
}
