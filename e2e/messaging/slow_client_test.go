package messaging

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/delayproxy"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestSlowClientTransfersLargestDefaultBatch(t *testing.T) {
	longtest.Require(t)
	const (
		bitsPerSecond = 1_000_000
		maxBatchBytes = 1_048_588 // max.message.bytes
		framingBytes  = 72        // of a batch with one record
	)

	ctx := polltest.Context(t)
	c := inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("t", 1), troupetest.ClientOptions(
		kgo.ProducerBatchMaxBytes(2*maxBatchBytes), kgo.ProducerBatchCompression(kgo.NoCompression())))
	link, err := delayproxy.ListenAtRate(c.Address(1), bitsPerSecond)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(link.Close)
	throughLink := kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, link.Addr())
	})

	tooLarge := make([]byte, maxBatchBytes-framingBytes+1)
	rand.Read(tooLarge)
	err = c.Client().ProduceSync(ctx, &kgo.Record{Topic: "t", Value: tooLarge}).FirstErr()
	if !errors.Is(err, kerr.MessageTooLarge) {
		t.Fatalf("a batch with one more byte: got %v, want %v", err, kerr.MessageTooLarge)
	}

	value := tooLarge[1:]
	if err := c.Client(throughLink).ProduceSync(ctx, &kgo.Record{Topic: "t", Value: value}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	fetches := c.Client(throughLink, kgo.ConsumeTopics("t")).PollFetches(ctx)
	if err := fetches.Err(); err != nil {
		t.Fatal(err)
	}

	if got := fetches.Records()[0].Value; !bytes.Equal(got, value) {
		t.Errorf("the consumed value of %d bytes differs from the produced value of %d", len(got), len(value))
	}

	sent, received := link.Bytes()
	for direction, carried := range map[string]int{"requests": sent, "responses": received} {
		ratio := float64(carried) / maxBatchBytes
		t.Logf("%s carried %.3f times the batch", direction, ratio)
		if ratio < 1 || ratio > 1.2 {
			t.Errorf("%s carried %.3f times the batch, want 1 to 1.2", direction, ratio)
		}
	}
}
