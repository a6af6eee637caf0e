package transactions

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// The cluster status reports a hanging transaction and the groups that it blocks.
func TestStatusReportsHangingTransaction(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "t", At: 0, LeaderEpoch: -1})
	if err := kadm.NewClient(c.Client()).CommitAllOffsets(ctx, "waits", offsets); err != nil {
		t.Fatal(err)
	}
	if err := transact(ctx, newTxnProducer(c, "known"), "t", 1, "v", true); err != nil {
		t.Fatal(err)
	}
	c.InjectHangingTransaction("t", 0, 4711)
	for { // Leadership information propagates asynchronously.
		var reasons []string
		for _, x := range c.Broker(1).Node().Health(ctx).Problems {
			if x.Kind == health.ConsumersBlocked && x.Partition == "t-0" &&
				strings.Contains(x.Reason, "producer 4711") && strings.HasSuffix(x.Reason, "blocked groups: waits") {
				return
			}
			reasons = append(reasons, x.Reason)
		}
		if ctx.Err() != nil {
			t.Fatalf("got problems %q, want the hanging transaction", reasons)
		}
		<-time.After(10 * time.Millisecond)
	}
}
