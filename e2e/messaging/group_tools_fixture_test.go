//go:build kafka

package messaging

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// secondTopic lets the members of a group subscribe to different topics, which makes their
// assignments deterministic.
const secondTopic = "extra"

// Number of records per partition, with hourly timestamps, and the number deleted from partition 2.
const toolRecords, toolDeleted = 10, 4

// toolFixture is a broker with groups of every type for Kafka's tools to inspect.
type toolFixture struct {
	javatools.Operator
	client func(...kgo.Opt) *kgo.Client
	admin  *kadm.Client
}

// createTopics creates and populates the topics. Retention is disabled because the timestamps are
// old.
func (f *toolFixture) createTopics(t *testing.T) {
	t.Helper()
	f.admin = kadm.NewClient(f.client())
	forever := "-1"
	producer := f.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for name, n := range map[string]int32{workTopic: workPartitions, secondTopic: 1} {
		created, err := f.admin.CreateTopic(t.Context(), n, 1, map[string]*string{"retention.ms": &forever}, name)
		if err := errors.Join(err, created.Err); err != nil {
			t.Fatal(err)
		}
		for p := range n {
			for i := range toolRecords {
				r := &kgo.Record{Topic: name, Partition: p, Timestamp: time.Date(2026, 1, 1, i, 0, 0, 0, time.UTC)}
				if err := producer.ProduceSync(t.Context(), r).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	var to kadm.Offsets
	to.AddOffset(workTopic, 2, toolDeleted, -1)
	all, err := f.admin.DeleteRecords(t.Context(), to)
	if err := errors.Join(err, all.Error()); err != nil {
		t.Fatal(err)
	}
}

// commitSimpleOffsets commits offsets without joining the group.
func (f *toolFixture) commitSimpleOffsets(t *testing.T, group string) {
	t.Helper()
	var all kadm.Offsets
	all.AddOffset(workTopic, 0, 3, -1)
	all.AddOffset(workTopic, 1, toolRecords, -1)
	all.AddOffset(workTopic, 2, 5, -1)
	all.AddOffset(secondTopic, 0, 0, -1)
	if err := f.admin.CommitAllOffsets(t.Context(), group, all); err != nil {
		t.Fatal(group, err)
	}
}

// startConsumer starts a member that consumes and commits an entire topic.
func (f *toolFixture) startConsumer(t *testing.T, group, from string, more ...kgo.Opt) *kgo.Client {
	t.Helper()
	c := f.client(append([]kgo.Opt{
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(from), kgo.ClientID("reads-" + from), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.Balancers(kgo.RangeBalancer()),
	}, more...)...)
	pollToEnd(t, c, group, from)
	if err := c.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(group, err)
	}
	return c
}

// startShareConsumer starts a share group member that accepts every record in a topic.
func (f *toolFixture) startShareConsumer(t *testing.T, group, from string) *kgo.Client {
	t.Helper()
	r, resource, set := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource(),
		kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	earliest := "earliest"
	resource.ResourceType, resource.ResourceName, set.Name, set.Value =
		kmsg.ConfigResourceTypeGroupConfig, group, "share.auto.offset.reset", &earliest
	resource.Configs = append(resource.Configs, set)
	r.Resources = append(r.Resources, resource)
	if got, err := r.RequestWith(t.Context(), f.client()); err != nil || got.Resources[0].ErrorCode != 0 {
		t.Fatal(group, err, got)
	}
	c := f.client(kgo.ShareGroup(group), kgo.ConsumeTopics(from), kgo.ClientID("shares-"+from))
	pollToEnd(t, c, group, from)
	if err := c.FlushAcks(t.Context()); err != nil {
		t.Fatal(group, err)
	}
	return c
}

// pollToEnd consumes all records in a topic.
func pollToEnd(t *testing.T, c *kgo.Client, group, from string) {
	t.Helper()
	remaining := toolRecords
	if from == workTopic {
		remaining = toolRecords*workPartitions - toolDeleted
	}
	polltest.Until(t, group+" to have read all of "+from, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			remaining--
			r.Ack(kgo.AckAccept)
		})
		return remaining <= 0
	})
}

// startStreamsApp starts a single streams member that owns all tasks and sends heartbeats until
// stopped.
func (f *toolFixture) startStreamsApp(t *testing.T, group string) (stop func()) {
	t.Helper()
	w, client := newStreamsMember(group, "one"), f.client(kgo.ClientID("streams"))
	polltest.Until(t, "the application to have its tasks", func() bool {
		return w.Heartbeat(context.Background(), client) == nil && w.TaskCount() == 2*workPartitions
	})
	_ = w.Heartbeat(context.Background(), client) // Acknowledge the assignment.
	ctx, cancel := context.WithCancel(context.Background())
	var heartbeats sync.WaitGroup
	heartbeats.Go(func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				_ = w.Heartbeat(context.Background(), client)
			case <-ctx.Done():
				w.Epoch = -1
				_ = w.Heartbeat(context.Background(), client)
				return
			}
		}
	})
	return func() {
		cancel()
		heartbeats.Wait()
	}
}

// createGroups creates an active and an empty group of each type. leave stops the active members.
func (f *toolFixture) createGroups(t *testing.T) (leave func()) {
	t.Helper()
	consumerProtocol, static := kgo.ServerSideBalancer(), kgo.InstanceID("still")
	f.commitSimpleOffsets(t, "simple")
	all := []*kgo.Client{
		f.startConsumer(t, "classic", workTopic), f.startConsumer(t, "classic", secondTopic, static),
		f.startConsumer(t, "consumer", workTopic, consumerProtocol),
		f.startConsumer(t, "consumer", secondTopic, consumerProtocol, static),
		f.startConsumer(t, "mixed", workTopic), f.startConsumer(t, "mixed", secondTopic, consumerProtocol),
		f.startShareConsumer(t, "share", workTopic), f.startShareConsumer(t, "share", secondTopic),
	}
	for _, departing := range []*kgo.Client{
		f.startConsumer(t, "classic-left", workTopic), f.startConsumer(t, "consumer-left", workTopic, consumerProtocol),
		f.startShareConsumer(t, "share-left", workTopic),
	} {
		departing.Close()
	}
	f.startStreamsApp(t, "streams-left")()
	f.commitSimpleOffsets(t, "streams-left")
	stop := f.startStreamsApp(t, "streams")
	return func() {
		stop()
		for _, c := range all {
			c.Close()
		}
	}
}
