//go:build linux && root

package chaos

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// drillClient produces, consumes and commits on every partition, and is never restarted. It also
// replays all topics repeatedly, so that it depends on old records.
type drillClient struct {
	t          *testing.T
	rec        *history.Recorder
	partitions []history.Partition
	producer   *kgo.Client
	sequence   atomic.Int64

	mu struct {
		sync.Mutex
		// lastSuccess holds the start time of each activity's last successful operation.
		lastSuccess map[string]time.Time
	}
}

func startDrillClient(t *testing.T, c *cluster.Cluster) *drillClient {
	cl := &drillClient{
		t:          t,
		rec:        history.NewRecorder(),
		partitions: []history.Partition{{Topic: movingTopic}},
		producer: c.Client(
			kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression())),
	}
	cl.mu.lastSuccess = map[string]time.Time{}
	for i := range int32(drillNodes) {
		cl.partitions = append(cl.partitions,
			history.Partition{Topic: replicatedTopic, Index: i}, history.Partition{Topic: unreplicatedTopic, Index: i})
	}

	ctx := t.Context()
	var running sync.WaitGroup
	t.Cleanup(func() {
		cl.producer.Close() // An idempotent write ignores the cancellation of its context.
		running.Wait()
	})
	repeat := func(activity string, operation func() error) {
		cl.recordSuccess(activity, time.Now())
		running.Go(func() {
			for ; ctx.Err() == nil; <-time.After(drillInterval) {
				if start := time.Now(); operation() == nil {
					cl.recordSuccess(activity, start)
				}
			}
		})
	}

	for _, p := range cl.partitions {
		repeat("produce to "+p.String(), func() error {
			return cl.produce(ctx, p, strconv.FormatInt(cl.sequence.Add(1), 10))
		})
	}
	for coordinator := range int32(drillNodes) {
		group := groupOn(coordinator)
		// A consumer that gets a new member ID waits for the session of its former ID to expire.
		consumer := c.Client(kgo.ConsumerGroup(group), kgo.SessionTimeout(10*time.Second),
			kgo.ConsumeTopics(drillTopics...), kgo.DisableAutoCommit())
		repeat("consume and commit in "+group, func() error {
			last, err := cl.pollUntilCurrent(ctx, consumer)
			if err != nil {
				return err
			}
			return consumer.CommitRecords(ctx, last...)
		})
	}
	options := append(cluster.ClientOptions(c.Seeds()...), kgo.ConsumeTopics(drillTopics...))
	repeat("replay the topics", func() error { return cl.replay(ctx, options) })
	return cl
}

// groupOn returns a group whose offsets are in the given partition of __consumer_offsets.
func groupOn(partition int32) string {
	for i := 0; ; i++ {
		if group := fmt.Sprint("group-", i); coordination.PartitionOf(group, drillNodes) == partition {
			return group
		}
	}
}

func (cl *drillClient) produce(ctx context.Context, p history.Partition, value string) error {
	send := cl.rec.Invoke("drill", true, p, value)
	record := &kgo.Record{Topic: p.Topic, Partition: p.Index, Value: []byte(value)}
	r, err := cl.producer.ProduceSync(ctx, record).First()
	if err == nil {
		cl.rec.Return(send, history.Acked, r.Offset)
	}
	return err
}

// produceBulk writes a unique record of bulkBytes and returns its value.
func (cl *drillClient) produceBulk(p history.Partition) string {
	value := rand.Text()
	value += strings.Repeat("x", bulkBytes-len(value))
	if err := cl.produce(polltest.Context(cl.t), p, value); err != nil {
		cl.t.Fatalf("produce a bulk record to %s: %v", p, err)
	}
	return value
}

// pollUntilCurrent consumes until every partition has delivered a record that was produced after
// the call, and returns these records. Like an application, it continues after fetch errors.
func (cl *drillClient) pollUntilCurrent(ctx context.Context, consumer *kgo.Client) ([]*kgo.Record, error) {
	start := time.Now()
	current := map[history.Partition]*kgo.Record{}
	for len(current) < len(cl.partitions) {
		fetches := consumer.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}

		for _, r := range fetches.Records() {
			if r.Timestamp.After(start) {
				current[history.Partition{Topic: r.Topic, Index: r.Partition}] = r
			}
		}
	}
	return slices.Collect(maps.Values(current)), nil
}

// replay reads all topics from their start with a new consumer.
func (cl *drillClient) replay(ctx context.Context, options []kgo.Opt) error {
	consumer, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer consumer.Close()

	_, err = cl.pollUntilCurrent(ctx, consumer)
	return err
}

func (cl *drillClient) recordSuccess(activity string, start time.Time) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.mu.lastSuccess[activity] = start
}

// slowestActivity returns the activity whose last successful operation started first.
func (cl *drillClient) slowestActivity() (activity string, lastSuccess time.Time) {
	cl.mu.Lock()
	defer cl.mu.Unlock()

	for name, at := range cl.mu.lastSuccess {
		if activity == "" || at.Before(lastSuccess) {
			activity, lastSuccess = name, at
		}
	}
	return activity, lastSuccess
}
