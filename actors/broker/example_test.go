package broker_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
)

// This example embeds a single broker on ephemeral ports and produces a record.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "broker")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	b, err := broker.Start(ctx, broker.Config{
		NodeID: 1, DataDir: dir, Logger: slog.New(slog.DiscardHandler), MemoryLimit: 256 << 20,
		Listeners: []broker.Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}},
		Control:   broker.Endpoint{Listen: "127.0.0.1:0"}, Bulk: broker.Endpoint{Listen: "127.0.0.1:0"},
		// Unset fields keep the server's defaults: a watermark of 2 GiB, ballast, scrubbing and erasure.
		// The second watermark, 5% of the disk, would reserve tens of gigabytes on a laptop.
		Disk: broker.Disk{MinFreePercent: broker.Disabled},
	})
	if err != nil {
		panic(err)
	}
	defer func() { _ = b.Stop(ctx) }()
	select {
	case <-b.Ready():
	case <-b.Done():
		panic(b.Err())
	}

	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addresses().Kafka[0].Advertised), kgo.AllowAutoTopicCreation())
	if err != nil {
		panic(err)
	}
	defer client.Close()
	r, err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Partition: 0, Value: []byte("two teas")}).First()
	if err != nil {
		panic(err)
	}
	fmt.Println(r.Topic, "has a record at offset", r.Offset)

	// Output:
	// orders has a record at offset 0
}
