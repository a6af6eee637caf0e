package handler

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestConfigErrorsMatchKafka(t *testing.T) {
	const set, subtract = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpSubtract
	topic := configResourceKey{kmsg.ConfigResourceTypeTopic, "t"}
	g := configResourceKey{kmsg.ConfigResourceTypeGroupConfig, "g"}
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	c.mustSubmit(t, metadata.Command{AlterGroup: &metadata.AlterGroup{
		Group: "g", Set: map[string]*string{"share.heartbeat.interval.ms": new("50000")},
	}})
	for want, e := range map[string]configEdit{
		"Can't SUBTRACT to key compression.type":           {topic, subtract, "compression.type", "lz4"},
		"Value must be no more than 1":                     {topic, set, "min.cleanable.dirty.ratio", "1.1"},
		"must be less than or equal to 2":                  {g, set, "streams.num.standby.replicas", "3"},
		"must be greater than or equal to 15000":           {g, set, "streams.task.offset.interval.ms", "1"},
		"'x' is not a registered task assignor":            {g, set, "streams.assignor.name", "x"},
		"must be greater than share.heartbeat.interval.ms": {g, set, "share.session.timeout.ms", "50000"},
	} {
		r := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: e.resource.kind, ResourceName: e.resource.name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: e.name, Op: e.op, Value: &e.value}},
		}}}
		got := callHandler[*kmsg.IncrementalAlterConfigsResponse](t, c, incrementalAlterConfigs, r).Resources[0]
		assertKafkaError(t, e.String(), responseError(got.ErrorCode, got.ErrorMessage), kerr.InvalidConfig, want)
	}
	topic.name = ""
	assertKafkaError(t, "default topic", configEdit{topic, set, "flush.ms", "1"}.sendTo(t, c), kerr.InvalidRequest, "")
}

func TestDescribeConfigsOmitsUnlistedSettingsUntilSet(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	for name, key := range map[string]configResourceKey{
		"leader.replication.throttled.rate": {kmsg.ConfigResourceTypeBroker, "1"},
		"streams.num.warmup.replicas":       {kmsg.ConfigResourceTypeGroupConfig, "g"},
	} {
		isListed := func(names ...string) bool {
			r := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
				{ResourceType: key.kind, ResourceName: key.name, ConfigNames: names},
			}}
			got := callHandler[*kmsg.DescribeConfigsResponse](t, c, describeConfigs, r).Resources[0].Configs
			return slices.ContainsFunc(got, func(s kmsg.DescribeConfigsResponseResourceConfig) bool {
				return s.Name == name
			})
		}
		if isListed() || !isListed(name) {
			t.Errorf("unset %s must be listed only if the request names it", name)
		}
		if err := (configEdit{key, opReplace, name, "1"}).sendTo(t, c); err != nil || !isListed() {
			t.Errorf("%s is not listed after it was set: %v", name, err)
		}
	}
}

func TestUpdateFeaturesDisablesUnsupportedFeature(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	for level, want := range []*kerr.Error{nil, kerr.InvalidUpdateVersion} {
		r := &kmsg.UpdateFeaturesRequest{FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
			{Feature: "eligible.leader.replicas.version", MaxVersionLevel: int16(level), AllowDowngrade: true},
		}}
		got := callHandler[*kmsg.UpdateFeaturesResponse](t, c, updateFeatures, r)
		assertKafkaError(t, "update", responseError(got.ErrorCode, got.ErrorMessage), want, "")
	}
}

func withEmptyCoordinator(handle func(*Call)) func(*Call) {
	return func(c *Call) {
		c.groups = singleCoordinator{coord: group.New(group.Config{}, nil)}
		handle(c)
	}
}

func TestOffsetFetchListsFailedTopicsLast(t *testing.T) {
	c := newFakeCluster(t, 3)
	r := &kmsg.OffsetFetchRequest{Version: 10, Groups: []kmsg.OffsetFetchRequestGroup{{
		Group: "g", Topics: []kmsg.OffsetFetchRequestGroupTopic{
			{TopicID: [16]byte{99}, Partitions: []int32{0}},
			{TopicID: c.Image().Topics["t"].ID, Partitions: []int32{0}},
		},
	}}}
	got := callHandler[*kmsg.OffsetFetchResponse](t, c, withEmptyCoordinator(offsetFetch), r).Groups[0].Topics
	if got[0].Partitions[0].ErrorCode != 0 || got[1].Partitions[0].ErrorCode != kerr.UnknownTopicID.Code {
		t.Errorf("got %+v, want the unknown topic last", got)
	}
}

func TestDeleteGroupsOmitsDefaultMessage(t *testing.T) {
	c, r := newFakeCluster(t, 3), &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}
	got := callHandler[*kmsg.DeleteGroupsResponse](t, c, withEmptyCoordinator(deleteGroups), r).Groups[0]
	if got.ErrorCode != kerr.GroupIDNotFound.Code || got.ErrorMessage != nil {
		t.Errorf("got %+v, want GROUP_ID_NOT_FOUND without a message", got)
	}
}

func TestStreamsTopicCreationFailureExtendsStatus(t *testing.T) {
	r := &kmsg.StreamsGroupHeartbeatResponse{Status: []kmsg.StreamsGroupHeartbeatResponseStatus{
		{StatusCode: int8(topology.AssignmentDelayed), StatusDetail: "delayed"},
		{StatusCode: int8(topology.MissingInternalTopics), StatusDetail: "missing"},
	}}
	reportCreationFailure(r, "")
	reportCreationFailure(r, "denied")
	if len(r.Status) != 2 || r.Status[0].StatusDetail != "delayed" || r.Status[1].StatusDetail != "missing; denied" {
		t.Errorf("got %+v, want the failure in the second status", r.Status)
	}
}
