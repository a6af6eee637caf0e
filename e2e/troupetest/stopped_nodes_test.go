package troupetest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Half of the nodes are stopped, but the metadata and the partition have quorums.
func TestRetentionContinuesWithStoppedNodes(t *testing.T) {
	t.Parallel()
	c := troupetest.Start(t, troupetest.Nodes(4), troupetest.Setting("log.retention.check.interval.ms", "200"))
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms", Value: new("500")}},
	}}
	resp, err := create.RequestWith(polltest.Context(t), c.Client())
	if err != nil || resp.Topics[0].ErrorCode != 0 {
		t.Fatalf("create topic: %+v, %v", resp, err)
	}
	inprocess.AwaitMetadata(t, c)

	c.Kill(3)
	c.Kill(4)
	produce(t, c.Client(), "t", 0, 10)
	admin := c.Admin()
	polltest.Within(t, polltest.LatencyBound(30*time.Second), "the records expire", func(ctx context.Context) error {
		all, err := admin.ListStartOffsets(ctx, "t")
		if o, _ := all.Lookup("t", 0); err == nil && o.Offset != 10 {
			return fmt.Errorf("got log start offset %d, want 10", o.Offset)
		}
		return err
	})
}
