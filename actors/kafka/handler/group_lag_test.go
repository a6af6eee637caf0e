package handler_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// groupLag returns the group's lag in the test topic, or nil if it is not yet reported.
func (c *cluster) groupLag(group string) *node.PartitionLag {
	for _, g := range c.node.Observe(c.ctx).Groups {
		if g.Group == group && len(g.Lags) == 1 {
			return &g.Lags[0]
		}
	}
	return nil
}

// Records deleted before the group reads them are not lag, and neither is the age of a timestamp.
func TestGroupLagExcludesDeletedRecords(t *testing.T) {
	longtest.Require(t) // Lag is sampled every ten seconds.
	c := newCluster(t, nil)
	records := newRecords(10)
	for i := range records {
		records[i].Timestamp -= int64(10-i) * 3_600_000 // the first is ten hours old
	}
	if p := c.produce(9, -1, batch.Build(records)); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorKey = 2, "g" // Creates __consumer_offsets.
	for sendRequest[*kmsg.FindCoordinatorResponse](c, find).ErrorCode != 0 {
	}
	for code := int16(1); code != 0; {
		if c.ctx.Err() != nil {
			t.Fatalf("timed out committing an offset: error code %d", code)
		}
		r, topic := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewOffsetCommitRequestTopic()
		r.Version, r.Group, r.Generation, topic.Topic = 7, "g", -1, c.topic
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Offset: 3, LeaderEpoch: -1})
		r.Topics = append(r.Topics, topic)
		code = sendRequest[*kmsg.OffsetCommitResponse](c, r).Topics[0].Partitions[0].ErrorCode
	}
	for _, want := range []struct{ trim, records int64 }{{2, 7}, {8, 2}, {10, 0}} {
		c.checkDeleteRecords(want.trim, want.trim, 0)
		polltest.Eventually(t, "the next lag sample", func(context.Context) error {
			lag := c.groupLag("g")
			isRecent := lag != nil && lag.TimeLag < time.Hour && (lag.TimeLag > 0) == (want.records > 0)
			if !isRecent || lag.Records != want.records {
				return fmt.Errorf("trimmed to %d: %+v, want %d recent records", want.trim, lag, want.records)
			}
			return nil
		})
	}
}

func TestFetchCountsOnlyDeletedOffsets(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(30))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	c.checkDeleteRecords(20, 20, 0)

	// The 16 offsets from offset 4 may all have been transaction markers.
	for _, offset := range []int64{3, 4, 20, 31} {
		r, topic, partition := c.fetchRequest(12, offset)
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		sendRequest[*kmsg.FetchResponse](c, r)
	}

	var got uint64
	for _, r := range c.node.Observe(c.ctx).Replicas {
		got += r.Status.Counts.FetchesOfDeleted
	}
	if got != 1 {
		t.Errorf("got %d fetches of deleted offsets, want 1", got)
	}
}
