package messaging

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// BenchmarkTransactions measures sequential single-record transactions with protocol version 2.
func BenchmarkTransactions(b *testing.B) {
	ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
	defer cancel()
	c := inprocess.Start(b, troupetest.Nodes(3), troupetest.Topic("t", 1))
	p := newTxnProducer(c, "fast")
	if err := transact(ctx, p, "t", 1, "first", kgo.TryCommit); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if err := transact(ctx, p, "t", 1, "v", kgo.TryCommit); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "txn/s")
}
