package broker_test

import (
	"context"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/web/console"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestConsoleReadsManyBusyPartitions(t *testing.T) {
	const recordsPerBatch, rows = 200, 20
	partitions := longtest.Size[int32](50, 200)

	b, client := startConsoleBroker(t, kgo.ManualFlushing(), kgo.MaxBufferedRecords(int(partitions)*recordsPerBatch))
	createTopic(t, client, "busy", partitions, nil)
	ctx, stop := context.WithCancel(t.Context())
	produce := func(perPartition int32) error {
		for i := range partitions * perPartition {
			client.Produce(ctx, &kgo.Record{Topic: "busy", Partition: i % partitions, Value: []byte("{}")}, nil)
		}
		return client.Flush(ctx)
	}
	var producer sync.WaitGroup
	defer producer.Wait()
	defer stop()
	if err := produce(recordsPerBatch); err != nil {
		t.Fatal(err)
	}
	c := console.New(console.Options{
		Node: stubNode{}, Brokers: []string{b.Addresses().Kafka[0].Advertised}, PageTimeout: polltest.HangTimeout,
	})
	defer c.Close()
	check := func(from string) {
		t.Helper()
		_, page := serveConsoleRequest(c, http.MethodGet, console.Path+"topics/busy/messages?count=20&from="+from, nil)
		if len(recordPositions(page)) != rows || strings.Contains(page, "cannot be read") ||
			strings.Join(transactionLabels(page), "") != "" {
			t.Fatalf("from %s: want %d rows, no unreadable partition and no blocked record:\n%s", from, rows, page)
		}
		count := regexp.MustCompile(`scanned (\d+)`).FindStringSubmatch(strings.ReplaceAll(page, "\u202f", ""))[1]
		if n, err := strconv.Atoi(count); err != nil || n > 3*rows*int(partitions) {
			t.Errorf("from %s: decoded %s records for %d rows", from, count, rows)
		}
	}
	check("newest")
	producer.Go(func() {
		for range 100 {
			if err := produce(1); err != nil {
				return // the test has ended
			}
		}
	})
	check("newest")
	check("start")
}
