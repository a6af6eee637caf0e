package messaging

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Transactions complete with an 80 ms round-trip time between all nodes.
func TestTransactionsWithHighPeerLatency(t *testing.T) {
	longtest.Require(t)
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	for _, pair := range [][2]int{{1, 2}, {1, 3}, {2, 3}} {
		c.DelayPeerTraffic(pair[0], pair[1], 40*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(t.Context(), polltest.LatencyBound(30*time.Second))
	defer cancel()
	p := newTxnProducer(c, "far")
	for _, value := range []string{"first", "last"} {
		if err := transact(ctx, p, "t", 1, value, kgo.TryCommit); err != nil {
			t.Fatalf("%s: %v", value, err)
		}
	}
}
