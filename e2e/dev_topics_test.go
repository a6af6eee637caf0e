package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A test that starts `troupe dev --topic` can use any node as soon as the cluster is announced.
func TestDevTopicsExistOnLaggingNodeWhenReady(t *testing.T) {
	longtest.Require(t)

	// The metadata leader does not lag, and it is at most one of these nodes.
	for _, delayed := range []string{"2", "3"} {
		t.Run("node "+delayed, func(t *testing.T) {
			t.Setenv("TROUPETEST_DELAYED_NODE", delayed)
			c := startDevCluster(t, "--nodes", "3", "--topic", "orders:1")

			for _, seed := range c.client().SeedBrokers() {
				request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}}
				response, err := request.RequestWith(polltest.Context(t), seed)
				if err != nil {
					t.Fatalf("request the metadata: %v", err)
				}
				if topic := response.Topics[0]; len(topic.Partitions) != 1 {
					t.Errorf("got %d partitions (error code %d), want 1", len(topic.Partitions), topic.ErrorCode)
				}
			}
		})
	}
}
