package messaging

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestGroupSettingsAffectHeartbeats(t *testing.T) {
	c := inprocess.Start(t, troupetest.Topic("t", 1), troupetest.Setting("group.consumer.assignors", "range"))
	client := c.Client()
	const member = "AAAAAAAAAAAAAAAAAAAAAQ"
	join := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	join.Group, join.MemberID, join.RebalanceTimeoutMillis = "consumer", member, 1000
	join.SubscribedTopicNames, join.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for assignor, want := range map[string]error{"uniform": kerr.UnsupportedAssignor, "range": nil} {
		join.ServerAssignor = &assignor
		if r, err := join.RequestWith(t.Context(), client); err != nil || kerr.ErrorForCode(r.ErrorCode) != want {
			t.Errorf("assignor %s: got %+v, %v, want %v", assignor, r, err, want)
		}
	}
	if _, err := hooks.Node(c.Broker(1)).Submit(t.Context(), metadata.Command{AlterGroup: &metadata.AlterGroup{
		Group: "share", Set: map[string]*string{"share.heartbeat.interval.ms": new("7000")},
	}}); err != nil {
		t.Fatal(err)
	}
	share := &kmsg.ShareGroupHeartbeatRequest{GroupID: "share", MemberID: member, SubscribedTopicNames: []string{"t"}}
	polltest.Eventually(t, "the configured heartbeat interval", func(ctx context.Context) error {
		r, err := share.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		if share.MemberEpoch = r.MemberEpoch; r.HeartbeatIntervalMillis != 7000 {
			return fmt.Errorf("got %+v", r)
		}
		return nil
	})
}

func TestFetchMaxBytesSettingLimitsResponse(t *testing.T) {
	c := inprocess.Start(t, troupetest.Topic("t", 1), troupetest.Setting("fetch.max.bytes", "2500"))
	producer := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	ctx := polltest.Context(t)
	for range 5 {
		if err := producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: make([]byte, 1000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if n := c.Client(kgo.ConsumeTopics("t")).PollFetches(ctx).NumRecords(); n != 2 {
		t.Errorf("fetched %d records of 1000 bytes, want 2", n)
	}
}
