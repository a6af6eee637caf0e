package messaging

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The cluster status reports a hanging transaction and the groups that it blocks.
func TestStatusReportsHangingTransaction(t *testing.T) {
	ctx := polltest.Context(t)
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "t", At: 0, LeaderEpoch: -1})
	if err := kadm.NewClient(c.Client()).CommitAllOffsets(ctx, "waits", offsets); err != nil {
		t.Fatal(err)
	}
	if err := transact(ctx, newTxnProducer(c, "known"), "t", 1, "v", true); err != nil {
		t.Fatal(err)
	}
	c.InjectHangingTransaction("t", 0, 4711)
	polltest.Eventually(t, "the hanging transaction is reported", func(ctx context.Context) error {
		var reasons []string
		for _, x := range hooks.Node(c.Broker(1)).Health(ctx).Problems {
			if x.Kind == clusterhealth.ConsumersBlocked && x.Partition == "t-0" &&
				strings.Contains(x.Reason, "producer 4711") && strings.HasSuffix(x.Reason, "blocked groups: waits") {
				return nil
			}
			reasons = append(reasons, x.Reason)
		}
		return fmt.Errorf("got problems %q", reasons)
	})
}
