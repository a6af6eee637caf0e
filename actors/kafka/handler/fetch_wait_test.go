package handler_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A fetch with a large MinBytes rereads the log only when enough data may be available, not after
// every append.
func TestFetchSkipsReadsBelowMinBytes(t *testing.T) {
	c := newCluster(t, nil)
	m := c.node.Observe(c.ctx).Meters
	reads := func() uint64 { return m.TailReads.Load() + m.StoreReads.Load() }
	const minBytes, size = 6 << 20, 64 << 10
	got := make(chan int, 1)
	go func() {
		r, topic, partition := c.fetchRequest(12, 0)
		r.MaxWaitMillis = longPollMillis
		r.MinBytes, r.MaxBytes, partition.PartitionMaxBytes = minBytes, 2*minBytes, 2*minBytes
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		response, err := c.Broker(1).Request(c.ctx, fixedVersionRequest{r, 12})
		if err != nil {
			t.Error(err)
			close(got)
			return
		}
		got <- len(response.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
	}()
	before := reads()
	for range minBytes / size {
		if p := c.produce(9, -1, batch.Build([]batch.Record{{Value: make([]byte, size)}})); p.ErrorCode != 0 {
			t.Fatalf("%+v", p)
		}
	}
	select {
	case n := <-got:
		if n < minBytes {
			t.Errorf("got %d bytes, want at least %d", n, minBytes)
		}
	case <-time.After(polltest.HangTimeout):
		t.Error("fetch is still waiting although MinBytes are available")
	}
	if n := reads() - before; n > 5 {
		t.Errorf("got %d partition reads, want at most 5", n)
	}
}

// A fetch can wait indefinitely, so it must not hold memory that other requests need.
func TestWaitingFetchReleasesRequestMemory(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	assertNothingInFlight(t, c.node)

	ctx, cancel := context.WithCancel(c.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		r, topic, partition := c.fetchRequest(12, 1)
		r.MaxWaitMillis = 1<<31 - 1
		r.UnknownTags.Set(100, make([]byte, 1<<20))
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		_, _ = c.Broker(1).Request(ctx, fixedVersionRequest{r, 12}) // Canceled below.
	}()
	var open inflight.Snapshot
	for end := polltest.Deadline(); time.Now().Before(end); <-time.After(time.Millisecond) {
		if open = c.node.Status().InFlight; open["fetches"] == 1 && open["request_bytes"] < 1<<10 {
			break
		}
	}
	if open["fetches"] != 1 || open["request_bytes"] >= 1<<10 {
		t.Errorf("got in-flight counters %s, want one fetch and under 1 KiB of request memory", open.Outstanding())
	}
	cancel()
	<-done
}

// Clients close a session with an empty fetch and wait for its response.
func TestEmptyFetchDoesNotWait(t *testing.T) {
	c := newCluster(t, nil)
	r, _, _ := c.fetchRequest(12, 0)
	r.MaxWaitMillis = longPollMillis
	if a := sendRequest[*kmsg.FetchResponse](c, r); a.ErrorCode != 0 {
		t.Errorf("%+v", a)
	}
}
