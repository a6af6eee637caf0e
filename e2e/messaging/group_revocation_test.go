package messaging

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The cluster status identifies the member and client that block a rebalance by not revoking
// partitions.
func TestStatusReportsMemberBlockingRebalance(t *testing.T) {
	longtest.Require(t)
	ctx := polltest.Context(t)
	c := startGroupCluster(t)
	assigned, unblock := make(chan struct{}, 1), make(chan struct{})
	defer close(unblock)
	c.Client(kgo.ClientID("dozer"), kgo.ConsumeTopics(workTopic), kgo.ConsumerGroup(workGroup),
		kgo.ServerSideBalancer(),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, all map[string][]int32) {
			if len(all) > 0 {
				assigned <- struct{}{}
			}
		}),
		kgo.OnPartitionsRevoked(func(context.Context, *kgo.Client, map[string][]int32) { <-unblock }))
	select {
	case <-assigned:
	case <-ctx.Done():
		t.Fatal("first member received no assignment")
	}
	c.Client(kgo.ClientID("waits"), kgo.ConsumeTopics(workTopic), kgo.ConsumerGroup(workGroup),
		kgo.ServerSideBalancer())
	polltest.Eventually(t, "the blocking member is reported", func(ctx context.Context) error {
		var reasons []string
		for _, x := range hooks.Node(c.Broker(1)).Health(ctx).Problems {
			if x.Kind == clusterhealth.ConsumersBlocked &&
				strings.Contains(x.Reason, `of group "workers", client "dozer" at 127.0.0.1, must still revoke work-`) {
				return nil
			}
			reasons = append(reasons, x.Reason)
		}
		return fmt.Errorf("got problems %q", reasons)
	})
}
