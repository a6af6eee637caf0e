package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestDisabledGroupProtocolsRejectHeartbeats(t *testing.T) {
	c := newOverridingCluster(t, map[string]string{configdef.RebalanceProtocols: "CLASSIC"})
	consumer := callHandler[*kmsg.ConsumerGroupHeartbeatResponse](t, c,
		func(c *Call) { consumerGroupHeartbeat(c, nil) }, &kmsg.ConsumerGroupHeartbeatRequest{Group: "g"})
	streams := callHandler[*kmsg.StreamsGroupHeartbeatResponse](t, c,
		func(c *Call) { streamsGroupHeartbeat(c, nil) }, &kmsg.StreamsGroupHeartbeatRequest{Group: "g"})
	if want := kerr.UnsupportedVersion.Code; consumer.ErrorCode != want || streams.ErrorCode != want {
		t.Errorf("got codes %d and %d, want %d", consumer.ErrorCode, streams.ErrorCode, want)
	}
	if streams.Status == nil || streams.ErrorMessage != nil {
		t.Errorf("got %+v, want an empty status and no message, as in Kafka", streams)
	}
}

func TestTopicsAcceptUncleanElectionSetting(t *testing.T) {
	change := topicChange{"n", 2, map[string]string{uncleanElections: "true"}}
	if err := creationPaths["CreateTopics"](t, newOverridingCluster(t, nil), change); err != nil {
		t.Error(err)
	}
}

func TestAutoCreateUsesInternalTopicSettings(t *testing.T) {
	c := newOverridingCluster(t, map[string]string{"offsets.topic.num.partitions": "7"})
	got := callHandler[*kmsg.MetadataResponse](t, c, clusterMetadata, &kmsg.MetadataRequest{
		Version: 9, AllowAutoTopicCreation: true,
		Topics: []kmsg.MetadataRequestTopic{{Topic: new(metadata.ConsumerOffsets)}},
	}).Topics[0]
	if got.ErrorCode != 0 || !got.IsInternal || len(got.Partitions) != 7 {
		t.Errorf("got %+v, want an internal topic with 7 partitions", got)
	}
}

func TestUnsetSettingsWithoutDefaultAreNull(t *testing.T) {
	for name, want := range map[string]bool{"log.retention.minutes": true, "ssl.cipher.suites": false} {
		got := describeConfig(&kmsg.DescribeConfigsRequest{IncludeSynonyms: true}, configdef.Broker(name),
			[]configSynonym{{name: name, source: kmsg.ConfigSourceDefaultConfig}})
		if (got.Value == nil) != want || (len(got.ConfigSynonyms) == 0) != want {
			t.Errorf("%s: got %+v, want null = %t", name, got, want)
		}
	}
}
