package handler

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/fairshare"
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
		CreateTopic: &metadata.CreateTopic{
			Name: "wide", ID: metadata.TopicID{9}, Placement: [][]metadata.NodeID{{1}, {2}, {3}},
		},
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
		&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"wide"}, TimeoutMillis: hangTimeoutMillis})
	if err := kerr.ErrorForCode(deleted.Topics[0].ErrorCode); err != kerr.TopicDeletionDisabled {
		t.Errorf("got %v, want TOPIC_DELETION_DISABLED", err)
	}
	if got := ShareGroupSettings(c, "g").MaxRecords; got != 150 {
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

func TestDelegationTokenLifetimeSettings(t *testing.T) {
	c := configuredCluster{tokenCluster{newFakeCluster(t, 3)}, map[string]string{
		"delegation.token.expiry.time.ms": "7000", "delegation.token.max.lifetime.ms": "9000",
	}}
	r := callHandler[*kmsg.CreateDelegationTokenResponse](t, c, withAuthenticatedSession(t, createDelegationToken),
		&kmsg.CreateDelegationTokenRequest{MaxLifetimeMillis: 60_000})
	if r.ExpiryTimestamp-r.IssueTimestamp != 7000 || r.MaxTimestamp-r.IssueTimestamp != 9000 {
		t.Errorf("got %+v, want expiration after 7 s and a maximum lifetime of 9 s", r)
	}
}

func TestTelemetryMaxBytesRejectsPush(t *testing.T) {
	c := configuredCluster{newFakeCluster(t, 3), map[string]string{"telemetry.max.bytes": "7"}}
	s := callHandler[*kmsg.GetTelemetrySubscriptionsResponse](t, c, getTelemetrySubscriptions,
		&kmsg.GetTelemetrySubscriptionsRequest{})
	r := callHandler[*kmsg.PushTelemetryResponse](t, c, pushTelemetry, &kmsg.PushTelemetryRequest{
		ClientInstanceID: s.ClientInstanceID, SubscriptionID: s.SubscriptionID, Metrics: make([]byte, 8),
	})
	if err := kerr.ErrorForCode(r.ErrorCode); s.TelemetryMaxBytes != 7 || err != kerr.TelemetryTooLarge {
		t.Errorf("got limit %d and %v, want 7 and TELEMETRY_TOO_LARGE", s.TelemetryMaxBytes, err)
	}
}

func TestSessionCountSettings(t *testing.T) {
	table := NewTable(configuredCluster{&limitedCluster{newFakeCluster(t, 3), 1000}, map[string]string{
		"max.incremental.fetch.session.cache.slots": "2", "group.share.max.share.sessions": "3",
	}}, nil, nil, &memberRecorder{}, nil)
	for i := range 5 {
		table.sessions.tryInsert(newFetchSession(), make(chan struct{}))
		table.shareSessions.create(fairshare.Tenant{}, shareMember{"g", fmt.Sprint(i)}, make(chan struct{}))
	}
	if fetch, share := len(table.sessions.byID), len(table.shareSessions.byMember); fetch != 2 || share != 3 {
		t.Errorf("got %d fetch and %d share sessions, want 2 and 3", fetch, share)
	}
}

func TestInternalTopicSettings(t *testing.T) {
	for topic, prefix := range map[string]string{
		metadata.ConsumerOffsets:  "offsets.topic",
		metadata.TransactionState: "transaction.state.log",
		metadata.ShareGroupState:  "share.coordinator.state.topic",
	} {
		c := configuredCluster{&limitedCluster{newFakeCluster(t, 3), 1000}, map[string]string{
			prefix + ".num.partitions": "7", prefix + ".replication.factor": "1",
		}}
		r := callHandler[*kmsg.CreateTopicsResponse](t, c, createTopics, createTopicsRequest([]string{topic}, -1, -1))
		if got := r.Topics[0]; got.NumPartitions != 7 || got.ReplicationFactor != 1 {
			t.Errorf("%s: got %d partitions and %d replicas, want 7 and 1",
				topic, got.NumPartitions, got.ReplicationFactor)
		}
	}
}
