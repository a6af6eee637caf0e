package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// configuredCluster is a Cluster with static broker settings.
type configuredCluster struct {
	Cluster
	static map[string]string
}

func (c configuredCluster) Setting(name string) configdef.Value {
	if v, ok := configdef.Broker(name).Stored(c.static); ok {
		return v
	}
	return c.Cluster.Setting(name)
}

func TestStaticSettingsAffectHandlers(t *testing.T) {
	fake := newFakeCluster(t, 3)
	fake.mustSubmit(t, metadata.Command{
		CreateTopic: &metadata.CreateTopic{Name: "wide", ID: newID(), Placement: [][]metadata.NodeID{{1}, {2}, {3}}},
	})
	c := configuredCluster{&limitedCluster{fake, 1000}, map[string]string{
		"max.request.partition.size.limit":       "2",
		"delete.topic.enable":                    "false",
		"group.share.partition.max.record.locks": "150",
	}}
	page := callHandler[*kmsg.DescribeTopicPartitionsResponse](t, c, describeTopicPartitions,
		&kmsg.DescribeTopicPartitionsRequest{
			Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "wide"}}, ResponsePartitionLimit: 10,
		})
	if n := len(page.Topics[0].Partitions); n != 2 {
		t.Errorf("got %d partitions in the first page, want 2", n)
	}
	deleted := callHandler[*kmsg.DeleteTopicsResponse](t, c, deleteTopics,
		&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"wide"}, TimeoutMillis: 60_000})
	if err := kerr.ErrorForCode(deleted.Topics[0].ErrorCode); err != kerr.TopicDeletionDisabled {
		t.Errorf("got %v, want TOPIC_DELETION_DISABLED", err)
	}
	if got := shareGroupSettings(c, "g").MaxRecords; got != 150 {
		t.Errorf("got %d record locks, want 150", got)
	}
}

func TestReportedReplicationFactorFitsCluster(t *testing.T) {
	d := configdef.Broker("default.replication.factor")
	image := &metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{}}
	fake := newFakeCluster(t, 4)
	for i, want := range []string{"1", "2", "3", "3"} {
		id := metadata.NodeID(i + 1)
		image.Nodes[id] = fake.Image().Nodes[id]
		if got, _ := brokerValue(fixedImageCluster{&limitedCluster{fake, 1000}, image}, 1, d); got != want {
			t.Errorf("%d nodes: got %s, want %s", id, got, want)
		}
	}
	if got, _ := brokerValue(newBootstrappingCluster(t), 1, d); got != "3" {
		t.Errorf("during bootstrap: got %s, want 3", got)
	}
}
