package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// withFrequentCleanup appends options that run retention and compaction checks every 200 ms.
func withFrequentCleanup(more ...cluster.Option) []cluster.Option {
	return append(more, cluster.Set("log.retention.check.interval.ms", "200"),
		cluster.Set("log.cleaner.backoff.ms", "200"))
}

// createTopicWithConfig creates a topic with one partition and three replicas, and waits for a full
// ISR.
func createTopicWithConfig(t *testing.T, c *cluster.Cluster, topic string, settings map[string]string) {
	t.Helper()
	configs := make(map[string]*string)
	for name, value := range settings {
		configs[name] = &value
	}
	c.CreateTopicWithConfig(topic, 1, 3, configs)
}

// alterTopicConfig sets topic configuration overrides, and waits until all nodes have applied them.
func alterTopicConfig(t *testing.T, c *cluster.Cluster, topic string, settings map[string]string) {
	t.Helper()
	var all []kadm.AlterConfig
	for name, value := range settings {
		all = append(all, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &value})
	}

	polltest.Eventually(t, "alter "+topic, func(ctx context.Context) error {
		altered, err := c.Admin().AlterTopicConfigs(ctx, all, topic)
		if err != nil {
			return err
		}
		return altered[0].Err
	})
	c.WaitMetadata()
}

// logStartOffset returns the earliest offset of partition 0, as reported by ListOffsets.
func logStartOffset(ctx context.Context, c *cluster.Cluster, topic string) (int64, error) {
	l, err := c.Admin().ListStartOffsets(ctx, topic)
	if err != nil {
		return 0, err
	}
	at, _ := l.Lookup(topic, 0)
	return at.Offset, at.Err
}

// waitLogStartOffset waits until the log start offset satisfies ok and returns it.
func waitLogStartOffset(
	t *testing.T, c *cluster.Cluster, topic, description string, ok func(int64) bool,
) (start int64) {
	t.Helper()
	polltest.Eventually(t, description, func(ctx context.Context) (err error) {
		start, err = logStartOffset(ctx, c, topic)
		if err == nil && !ok(start) {
			err = fmt.Errorf("%s starts at %d", topic, start)
		}
		return err
	})
	return start
}

// Size- and time-based retention delete old records on every replica and preserve newer records.
// Fetching a deleted offset returns OFFSET_OUT_OF_RANGE.
func TestRetention(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3, withFrequentCleanup()...)
	skipUnlessTroupe(t, c) // Kafka deletes whole segments only

	const records, size, retentionBytes = 300, 16 << 10, 1 << 20
	createTopicWithConfig(t, c, "bytes", map[string]string{"retention.bytes": strconv.Itoa(retentionBytes)})
	cl := c.Client(manualPartitioner(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range records {
		produce(t, cl, &kgo.Record{Topic: "bytes", Value: make([]byte, size)})
	}

	// Record overhead is small, so exactly retentionBytes/size records are retained.
	const start = records - retentionBytes/size
	waitLogStartOffset(t, c, "bytes", "old records are deleted", func(at int64) bool { return at >= start })
	leader := c.Leader("bytes", 0)
	for _, at := range []int64{0, start - 1} {
		_, err := leader.Fetch(polltest.Context(t), "bytes", 0, at)
		if !errors.Is(err, kerr.OffsetOutOfRange) {
			t.Fatalf("fetch at offset %d with log start offset %d: got %v, want OFFSET_OUT_OF_RANGE", at, start, err)
		}
	}

	wantRetained := func(topic string, count int, firstOffset int64) {
		t.Helper()
		got := readLog(t, c, topic)
		if len(got) != count {
			t.Fatalf("topic %s retains %d records, want %d", topic, len(got), count)
		}
		if got[0].Offset != firstOffset {
			t.Fatalf("topic %s starts at offset %d, want %d", topic, got[0].Offset, firstOffset)
		}
	}
	wantRetained("bytes", records-start, start)
	c.WaitReplicas("bytes", 0, records)

	// Without time-based retention, old records remain.
	createTopicWithConfig(t, c, "time", map[string]string{"retention.ms": "-1"})
	now := time.Now()
	for i := range 20 {
		produce(t, cl, &kgo.Record{Topic: "time", Timestamp: now.Add(-time.Hour), Value: []byte(strconv.Itoa(i))})
	}
	polltest.Consistently(t, time.Second, "no records are deleted", func(ctx context.Context) error {
		at, err := logStartOffset(ctx, c, "time")
		if err != nil {
			return err
		}
		if at != 0 {
			return fmt.Errorf("got log start offset %d, want 0", at)
		}
		return nil
	})

	// Enable time-based retention on the existing topic after killing its leader.
	killed := c.Leader("time", 0)
	killed.Kill()
	c.WaitLeaders("time")
	alterTopicConfig(t, c, "time", map[string]string{"retention.ms": "1800000"})
	waitLogStartOffset(t, c, "time", "all records expire", func(at int64) bool { return at == 20 })

	produce(t, cl, &kgo.Record{Topic: "time", Value: []byte("young")})
	killed.Restart()
	wantRetained("time", 1, 20)
}

// readLog returns all records of a single-partition topic. It tolerates offset gaps.
func readLog(t *testing.T, c *cluster.Cluster, topic string) (all []*kgo.Record) {
	t.Helper()
	end := c.EndOffset(topic, 0)
	ctx := polltest.Context(t)
	start, err := logStartOffset(ctx, c, topic)
	if err != nil {
		t.Fatal(err)
	}
	if start == end {
		return nil
	}

	cl := c.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(start)}}))
	defer cl.Close()
	for len(all) == 0 || all[len(all)-1].Offset < end-1 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			t.Fatalf("read %s after %d records: %v", topic, len(all), err)
		}
		fetches.EachRecord(func(r *kgo.Record) { all = append(all, r) })
	}
	return all
}

// compactionModel tracks acknowledged records by offset, and the latest offset of each key.
type compactionModel struct {
	last    map[string]int64
	records map[int64]*kgo.Record
}

func (m *compactionModel) add(r *kgo.Record) {
	if m.last == nil {
		m.last, m.records = map[string]int64{}, map[int64]*kgo.Record{}
	}
	m.records[r.Offset] = r
	m.last[string(r.Key)] = max(m.last[string(r.Key)], r.Offset)
}

// check verifies that got contains only acknowledged records, in order, including the latest record
// of every key that is not deleted.
func (m *compactionModel) check(got []*kgo.Record) error {
	last := int64(-1)
	found := map[string]int64{}
	for _, r := range got {
		want := m.records[r.Offset]
		switch {
		case r.Offset <= last:
			return fmt.Errorf("offset %d comes after %d", r.Offset, last)
		case want == nil:
			return fmt.Errorf("offset %d contains an unacknowledged record with key %s", r.Offset, r.Key)
		case string(want.Key) != string(r.Key):
			return fmt.Errorf("offset %d: got key %s, want %s", r.Offset, r.Key, want.Key)
		case string(want.Value) != string(r.Value):
			return fmt.Errorf("offset %d: got value %.20q, want %.20q", r.Offset, r.Value, want.Value)
		case (want.Value == nil) != (r.Value == nil):
			return fmt.Errorf("offset %d: got tombstone=%t, want %t", r.Offset, r.Value == nil, want.Value == nil)
		}
		last, found[string(r.Key)] = r.Offset, r.Offset
	}

	for key, at := range m.last {
		isTombstone := m.records[at].Value == nil
		removed := isTombstone && found[key] == 0
		if found[key] != at && !removed {
			return fmt.Errorf("latest record of key %s: got offset %d, want %d", key, found[key], at)
		}
	}
	return nil
}

// Compaction under load and leader failures preserves the latest value of each key, its offset and
// its order. Expired tombstones are removed, and replicas remain identical.
func TestCompaction(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3, withFrequentCleanup()...)
	skipUnlessTroupe(t, c) // Kafka's log cleaner is too slow for these timeouts.
	createTopicWithConfig(t, c, "table", map[string]string{
		"cleanup.policy": "compact", "segment.bytes": "65536", "min.cleanable.dirty.ratio": "0.3",
		"delete.retention.ms": "2000",
	})

	var codecs []*kgo.Client
	for _, codec := range []kgo.CompressionCodec{
		kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(),
		kgo.ZstdCompression(),
	} {
		codecs = append(codecs,
			c.Client(manualPartitioner(), kgo.ProducerBatchCompression(codec), kgo.ProducerLinger(time.Millisecond)))
	}

	// Overwrite and delete 100 keys with every codec, and kill the leader every 20 rounds.
	var all compactionModel
	rng := rand.New(rand.NewSource(1))
	var killed *cluster.Node
	for round := range 60 {
		var records []*kgo.Record
		for range 50 {
			r := &kgo.Record{Topic: "table", Key: fmt.Append(nil, "key ", rng.Intn(100)), Value: make([]byte, 400)}
			rng.Read(r.Value)
			if rng.Intn(20) == 0 {
				r.Value = nil
			}
			records = append(records, r)
		}

		if err := codecs[round%5].ProduceSync(polltest.Context(t), records...).FirstErr(); err != nil {
			t.Fatalf("produce round %d: %v", round, err)
		}
		for _, r := range records {
			all.add(r)
		}

		if round%20 == 19 {
			if killed != nil {
				killed.Restart()
			}
			killed = c.Leader("table", 0)
			killed.Kill()
			c.WaitLeaders("table")
		}
	}
	killed.Restart()

	deletedKeys := []string{}
	for key := range maps.Clone(all.last) { // Delete every tenth key.
		if key[len(key)-1] == '7' {
			deletedKeys = append(deletedKeys, key)
			r := &kgo.Record{Topic: "table", Key: []byte(key)}
			produce(t, codecs[0], r)
			all.add(r)
		}
	}

	const maxRemaining = 400
	polltest.Eventually(t, "superseded values and expired tombstones are removed", func(context.Context) error {
		// Each attempt advances the log end offset.
		filler := &kgo.Record{Topic: "table", Key: []byte("filler"), Value: make([]byte, 8<<10)}
		produce(t, codecs[0], filler)
		all.add(filler)

		// The log must be correct at every stage of compaction.
		got := readLog(t, c, "table")
		if err := all.check(got); err != nil {
			t.Fatal(err)
		}

		if len(got) > maxRemaining {
			return fmt.Errorf("%d of %d records remain, want at most %d", len(got), len(all.records), maxRemaining)
		}
		for _, r := range got {
			if r.Value == nil && r.Offset < all.last["filler"]-20 {
				return fmt.Errorf("tombstone for %s at offset %d still exists", r.Key, r.Offset)
			}
		}
		return nil
	})

	unkeyed := &kgo.Record{Topic: "table", Value: []byte("without a key")}
	err := codecs[0].ProduceSync(polltest.Context(t), unkeyed).FirstErr()
	if !errors.Is(err, kerr.InvalidRecord) {
		t.Fatalf("record without a key: got %v, want INVALID_RECORD", err)
	}
	if len(deletedKeys) == 0 {
		t.Fatal("invalid test setup: no key was deleted")
	}
}

// Committed offsets survive compaction of __consumer_offsets followed by coordinator failover.
func TestCommittedOffsetsSurviveCompaction(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3, withFrequentCleanup(cluster.Set("log.segment.bytes", "2000"),
		cluster.Set("log.cleaner.min.cleanable.ratio", "0.01"), cluster.Set("offsets.topic.num.partitions", "1"))...)
	skipUnlessTroupe(t, c)
	c.CreateTopic("t", 10, 3)

	want := map[int32]int64{}
	commit := func(n int) {
		t.Helper()
		for range n {
			var offsets kadm.Offsets
			for p := range int32(10) {
				want[p] += int64(p) + 1
				offsets.AddOffset("t", p, want[p], -1)
			}

			// CommitAllOffsets also returns the errors of individual partitions.
			if err := c.Admin().CommitAllOffsets(polltest.Context(t), "g", offsets); err != nil {
				t.Fatalf("commit the offsets: %v", err)
			}
		}
	}

	commit(100)
	polltest.Eventually(t, "__consumer_offsets is compacted", func(context.Context) error {
		commit(1)
		if got := readLog(t, c, "__consumer_offsets"); len(got) > 500 {
			end := c.EndOffset("__consumer_offsets", 0)
			return fmt.Errorf("%d of %d records remain, want at most 500", len(got), end)
		}
		return nil
	})

	// Each new coordinator loads the offsets from the compacted log.
	for range 2 {
		n := c.Leader("__consumer_offsets", 0)
		n.Kill()
		c.WaitLeaders("__consumer_offsets")

		polltest.Eventually(t, "the group is loaded", func(ctx context.Context) error {
			got, err := c.Admin().FetchOffsets(ctx, "g")
			if err != nil {
				return err
			}
			for p, offset := range want {
				if at, _ := got.Lookup("t", p); at.At != offset {
					t.Fatalf("partition %d: got committed offset %d, want %d", p, at.At, offset)
				}
			}
			return got.Error()
		})

		commit(3)
		n.Restart()
	}
}
