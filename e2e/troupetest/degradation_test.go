package troupetest_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// sumEndOffsets returns the sum of a topic's end offsets. It retries during leader changes, which
// follow every fault.
func sumEndOffsets(t *testing.T, c *troupetest.Cluster, topic string) (n int64) {
	t.Helper()
	ctx, admin := polltest.Context(t), kadm.NewClient(c.Client())
	for poll := time.NewTicker(5 * time.Millisecond); ; {
		all, err := admin.ListEndOffsets(ctx, topic)
		if err == nil && all.Error() == nil {
			all.Each(func(o kadm.ListedOffset) { n += o.Offset })
			return n
		}
		select {
		case <-ctx.Done():
			t.Fatal(err, all.Error())
		case <-poll.C:
		}
	}
}

// A dropped request has no effect. After a dropped response, a non-idempotent producer writes a
// duplicate.
func TestDropRequestsAndResponses(t *testing.T) {
	longtest.Require(t)
	const key = int16(kmsg.Produce)
	c := troupetest.Start(t, troupetest.Topic("t", 1))
	nonIdempotent := c.Client(kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0))
	c.DropRequests(key, 2)
	produce(t, nonIdempotent, "t", 0, 1)
	if n := sumEndOffsets(t, c, "t"); n != 1 {
		t.Errorf("got %d records, want 1", n)
	}
	c.DropResponses(key, 1)
	produce(t, nonIdempotent, "t", 1, 2)
	if n := sumEndOffsets(t, c, "t"); n != 3 {
		t.Errorf("got %d records, want 3 including one duplicate", n)
	}
	c.DropResponses(key, 1)
	produce(t, c.Client(), "t", 2, 3)
	if n := sumEndOffsets(t, c, "t"); n != 4 {
		t.Errorf("got %d records, want 4: the idempotent producer must not add a duplicate", n)
	}
}

func TestDelayResponsesAndPeerTraffic(t *testing.T) {
	const delay = 100 * time.Millisecond
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	client := c.Client(kgo.ProducerLinger(0))
	measureProduce := func() time.Duration {
		start := time.Now()
		produce(t, client, "t", 0, 1)
		return time.Since(start)
	}
	measureProduce()
	leader := c.LeaderOf("t", 0)
	c.DelayResponses(leader, delay)
	if took := measureProduce(); took < delay {
		t.Errorf("response took %s, want at least %s", took, delay)
	}
	c.DelayResponses(leader, 0)
	for id := 1; id <= 3; id++ {
		if id != leader {
			c.DelayPeerTraffic(leader, id, delay/2)
		}
	}
	if took := measureProduce(); took < delay {
		t.Errorf("replication took %s, want at least the round-trip delay of %s", took, delay)
	}
}

// A broker with a full disk transfers leadership. A single broker rejects writes until space is
// available.
func TestFillDisk(t *testing.T) {
	longtest.Require(t)
	for name, opts := range map[string][]troupetest.Option{"in memory": nil, "on disk": {troupetest.OnDisk()}} {
		t.Run(name, func(t *testing.T) {
			c := troupetest.Start(t, append(opts, troupetest.Topic("t", 1))...)
			client := c.Client(kgo.RecordRetries(0), kgo.ProducerLinger(0))
			produce(t, client, "t", 0, 1)
			c.FillDisk(1)
			record := &kgo.Record{Topic: "t", Value: []byte("too much")}
			err := client.ProduceSync(polltest.Context(t), record).FirstErr()
			if !errors.Is(err, kerr.KafkaStorageError) {
				t.Errorf("got %v, want KAFKA_STORAGE_ERROR", err)
			}
			c.Restart(1) // the disk stays full
			c.RestoreDiskSpace(1)
			produce(t, c.Client(), "t", 1, 2)
		})
	}
	t.Run("one of three", func(t *testing.T) {
		c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
		c.AwaitInSync("t", 3)
		full := c.LeaderOf("t", 0)
		c.FillDisk(full)
		client := c.Client()
		for c.LeaderOf("t", 0) == full {
			produce(t, client, "t", 0, 1)
		}
		produce(t, client, "t", 1, 10)
	})
}
