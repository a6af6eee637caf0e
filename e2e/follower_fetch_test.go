package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// fetchByteCounter counts a client's Fetch response bytes per broker.
type fetchByteCounter struct {
	mu    sync.Mutex
	bytes map[int32]int
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (f *fetchByteCounter) OnBrokerRead(n kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if key != kmsg.Fetch.Int16() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bytes == nil {
		f.bytes = map[int32]int{}
	}
	f.bytes[n.NodeID] += bytes
}

func (f *fetchByteCounter) bytesFrom(n int32) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bytes[n]
}

// startRackCluster starts 3+extraNodes nodes in racks a, b, c and so on.
func startRackCluster(t *testing.T, extraNodes int) *cluster.Cluster {
	t.Helper()
	c := newCluster(t, 3+extraNodes)
	skipUnlessTroupe(t, c)
	for i, n := range c.Nodes {
		n.Args("--broker.rack=" + string(rune('a'+i)))
		n.Start()
	}
	c.WaitReady()
	return c
}

// A consumer fetches from the replica in its rack and receives the same records as from the leader
// (KIP-392).
func TestConsumersReadInTheirRack(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startRackCluster(t, 0)
	c.CreateTopicAt("near", []int32{1, 2, 3})
	waitPreferred(t, c, "near", 1)

	const n, size = 400, 2000
	// Disable compression so that byte counts are predictable.
	uncompressed := []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())}
	rec := history.NewRecorder()
	p := load.Start(t, c, rec, load.Config{
		Topic:      "near",
		Partitions: 1,
		Limit:      n,
		Size:       size,
		Interval:   time.Millisecond,
		Options:    uncompressed,
	})
	p.StopClean(polltest.HangTimeout)
	c.WaitReplicas("near", 0, n)

	var from fetchByteCounter
	consumer := c.Client(kgo.ConsumeTopics("near"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.Rack("b"),
		kgo.WithHooks(&from))
	var seen []string
	read := func(upto int) {
		t.Helper()
		ctx := polltest.Context(t)
		for len(seen) < upto {
			fetches := consumer.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatalf("fetch after %d records: %v", len(seen), err)
			}
			fetches.EachRecord(func(r *kgo.Record) { seen = append(seen, fmt.Sprint(r.Offset)) })
		}
	}

	read(n)
	near := from.bytesFrom(2)
	far := from.bytesFrom(1) + from.bytesFrom(3)
	if near < n*size {
		t.Errorf("fetched %d bytes from the local rack, want at least %d", near, n*size)
	}
	if far > near/4 {
		t.Errorf("fetched %d bytes from remote racks, want at most a quarter of the %d local bytes", far, near)
	}

	// The consumer must also receive new records from the follower, without offsets going
	// backwards.
	p = load.Start(t, c, rec, load.Config{
		Topic:      "near",
		Partitions: 1,
		Limit:      n,
		Size:       size,
		Interval:   3 * time.Millisecond,
		Options:    uncompressed,
	})
	before := from.bytesFrom(2)
	read(2 * n)
	p.StopClean(polltest.HangTimeout)

	if more := from.bytesFrom(2) - before; more < n*size {
		t.Errorf("fetched %d bytes of new records from the local rack, want at least %d", more, n*size)
	}

	for i, offset := range seen {
		if offset != fmt.Sprint(i) {
			t.Fatalf("got offset %s, want %d", offset, i)
		}
	}
	load.Check(t, c, rec, "near")
}

// When its preferred read replica dies, a consumer returns to the leader and is not redirected to
// the dead node.
func TestConsumerFallsBackFromDeadFollower(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startRackCluster(t, 0)
	c.CreateTopicAt("outlived", []int32{1, 2, 3})
	waitPreferred(t, c, "outlived", 1)

	rec := history.NewRecorder()
	p := load.Start(t, c, rec, load.Config{Topic: "outlived", Partitions: 1, Interval: 3 * time.Millisecond})

	var from fetchByteCounter
	consumer := c.Client(kgo.SeedBrokers(c.Node(1).Addr()), kgo.ConsumeTopics("outlived"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.Rack("b"),
		kgo.RecheckPreferredReplicaInterval(2*time.Second), kgo.WithHooks(&from))

	ctx := polltest.Context(t)
	next := int64(0)
	pollUntil := func(done func() bool) {
		t.Helper()
		for !done() {
			fetches := consumer.PollFetches(ctx)
			if ctx.Err() != nil {
				t.Fatalf("consumer stalled after %d records; bytes by node: %d, %d, %d",
					next, from.bytesFrom(1), from.bytesFrom(2), from.bytesFrom(3))
			}
			fetches.EachRecord(func(r *kgo.Record) {
				if r.Offset != next {
					t.Fatalf("got offset %d, want %d", r.Offset, next)
				}
				next++
			})
		}
	}

	pollUntil(func() bool { return next >= 100 && from.bytesFrom(2) > 100 })

	// The consumer now reads from node 2, and must continue without it.
	c.Node(2).Kill()
	killed := next
	pollUntil(func() bool { return next >= killed+300 })

	p.StopClean(polltest.HangTimeout)
	c.Node(2).Restart()
	load.Check(t, c, rec, "outlived")
}

// A follower serves committed records, rejects offsets beyond the log end and never redirects the
// consumer.
func TestFollowersServeCommittedRecords(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startRackCluster(t, 0)
	c.CreateTopicAt("followed", []int32{1, 2, 3})
	waitPreferred(t, c, "followed", 1)
	records, want := numberedRecords("followed", 0, "record", 10)
	produce(t, c.Client(manualPartitioner()), records...)
	c.WaitReplicas("followed", 0, 10)

	for _, n := range c.Nodes {
		polltest.Eventually(t, fmt.Sprintf("node %d serves", n.ID), func(ctx context.Context) error {
			p, err := n.Fetch(ctx, "followed", 0, 0)
			switch {
			case err != nil:
				return err
			case p.HighWatermark != 10:
				return fmt.Errorf("got high watermark %d, want 10", p.HighWatermark)
			case len(p.RecordBatches) == 0:
				return errors.New("got no record batches, want the committed records")
			case p.PreferredReadReplica != -1:
				return fmt.Errorf("got preferred read replica %d, want -1", p.PreferredReadReplica)
			}
			return nil
		})

		if _, err := n.Fetch(polltest.Context(t), "followed", 0, 11); err == nil {
			t.Errorf("node %d: fetch at offset 11 succeeded, want an error", n.ID)
		}
	}

	wantExactly(t, c, "followed", 0, slices.Clone(want))
}
