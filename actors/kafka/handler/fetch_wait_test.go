//go:build !race

package handler_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// A consumer that waits for much has what is there read when it can be enough, not at each produce.
func TestWhoWaitsForMuchHasItReadOnce(t *testing.T) {
	c := newCluster(t, nil)
	m := c.node.Observe(c.ctx).Meters
	reads := func() uint64 { return m.TailReads.Load() + m.StoreReads.Load() }
	const least, size = 6 << 20, 64 << 10
	got := make(chan int, 1)
	go func() {
		r, topic, partition := c.fetchRequest(12, 0)
		r.MaxWaitMillis, r.MinBytes, r.MaxBytes, partition.PartitionMaxBytes = 25_000, least, 2*least, 2*least
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		answer, err := c.Broker(1).Request(c.ctx, fixed{r, 12})
		if err != nil {
			t.Error(err)
			close(got)
			return
		}
		got <- len(answer.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
	}()
	before := reads()
	for range least / size {
		if p := c.produce(9, -1, batch.Build([]batch.Record{{Value: make([]byte, size)}})); p.ErrorCode != 0 {
			t.Fatalf("%+v", p)
		}
	}
	select {
	case n := <-got:
		if n < least {
			t.Errorf("%d bytes, wanted were %d", n, least)
		}
	case <-time.After(15 * time.Second):
		t.Error("all of it is there, and the fetch waits")
	}
	if n := reads() - before; n > 5 {
		t.Errorf("the partition was read %d times", n)
	}
}

// A fetch may wait for as long as its client likes, and keeps nobody else's requests out meanwhile.
func TestAFetchThatWaitsTakesNothingFromRequests(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(values(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	c.Close() // it reads what it has written
	balanced(t, c.node)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithCancel(c.ctx)
	over := make(chan struct{})
	go func() {
		defer close(over)
		r, topic, partition := c.fetchRequest(12, 1)
		r.MaxWaitMillis = 1<<31 - 1
		r.UnknownTags.Set(100, make([]byte, 1<<20))
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		_, _ = client.Broker(1).Request(ctx, fixed{r, 12}) // it is given up
	}()
	var open inflight.Snapshot
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); <-time.After(time.Millisecond) {
		if open = c.node.Status().InFlight; open["fetches"] == 1 && open["request_bytes"] < 1<<10 {
			break
		}
	}
	if open["fetches"] != 1 || open["request_bytes"] >= 1<<10 {
		t.Errorf("a fetch waits, and %s are in flight", open.Outstanding())
	}
	cancel()
	<-over
}

// Clients end a session by a fetch that leaves nothing in it, and wait for the answer.
func TestAFetchOfNothingDoesNotWait(t *testing.T) {
	c := newCluster(t, nil)
	r, _, _ := c.fetchRequest(12, 0)
	r.MaxWaitMillis = 20_000
	begin := time.Now()
	if a := ask[*kmsg.FetchResponse](c, r); a.ErrorCode != 0 || time.Since(begin) > 10*time.Second {
		t.Errorf("%+v after %v", a, time.Since(begin))
	}
}
