package messaging

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startShareCluster starts a cluster whose share group begins at the earliest offset. configs holds
// alternating group setting names and values.
func startShareCluster(t *testing.T, configs ...string) *troupetest.Cluster {
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic(workTopic, 2),
		troupetest.Setting("share.coordinator.state.topic.num.partitions", "4"),
		troupetest.Setting("group.share.heartbeat.interval.ms", "100"),
		troupetest.Setting("errors.deadletterqueue.auto.create.topics.enable", "true"))
	r, resource := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeGroupConfig, workGroup
	for pair := range slices.Chunk(append(configs, "share.auto.offset.reset", "earliest"), 2) {
		set := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		set.Name, set.Value = pair[0], &pair[1]
		resource.Configs = append(resource.Configs, set)
	}
	r.Resources = append(r.Resources, resource)
	got, err := r.RequestWith(context.Background(), c.Client())
	if err != nil || got.Resources[0].ErrorCode != 0 {
		t.Fatalf("%v, %+v", err, got)
	}
	inprocess.AwaitMetadata(t, c)
	return c
}

// deliveryTracker records share group deliveries and acknowledgements by record value.
type deliveryTracker struct {
	mu          sync.Mutex
	deliveries  map[string]int32 // highest delivery count
	accepted    map[string]bool
	confirmed   map[string]bool // the broker confirmed the acceptance
	redelivered []string        // delivered after confirmation
}

// startMember starts a member that releases each record on its first delivery and accepts it
// afterwards.
func (t *deliveryTracker) startMember(c *troupetest.Cluster) (stop func()) {
	var failed atomic.Bool
	client := c.Client(kgo.ConsumeTopics(workTopic), kgo.ShareGroup(workGroup),
		kgo.ShareAckCallback(func(_ *kgo.Client, all kgo.ShareAckResults) {
			for _, r := range all {
				if r.Err != nil {
					failed.Store(true)
				}
			}
		}))
	ended := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			var accepted []string
			client.PollRecords(ctx, 10).EachRecord(func(r *kgo.Record) {
				if t.recordDelivery(r) {
					r.Ack(kgo.AckRelease)
				} else {
					r.Ack(kgo.AckAccept)
					accepted = append(accepted, string(r.Value))
				}
			})
			err := client.FlushAcks(ctx)
			t.recordAccepted(accepted, !failed.Swap(false) && err == nil)
		}
	}()
	return func() {
		cancel()
		<-ended
		client.Close()
	}
}

func (t *deliveryTracker) recordDelivery(r *kgo.Record) (first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := string(r.Value)
	if t.confirmed[v] {
		t.redelivered = append(t.redelivered, v)
	}
	t.deliveries[v] = max(t.deliveries[v], r.DeliveryCount())
	return r.DeliveryCount() == 1
}

func (t *deliveryTracker) recordAccepted(all []string, confirmed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, v := range all {
		t.accepted[v], t.confirmed[v] = true, t.confirmed[v] || confirmed
	}
}

func (t *deliveryTracker) len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.accepted)
}

// Across a broker failure, records are redelivered until accepted and never after a confirmed
// acceptance.
func TestShareGroupRedeliversUntilAccepted(t *testing.T) {
	c := startShareCluster(t)
	j := &deliveryTracker{
		deliveries: make(map[string]int32),
		accepted:   make(map[string]bool),
		confirmed:  make(map[string]bool),
	}
	const records = 300
	produce := func(from, to int) {
		client := c.Client(kgo.DefaultProduceTopic(workTopic))
		for i := from; i < to; i++ {
			client.Produce(context.Background(), kgo.StringRecord(fmt.Sprint(i)), func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error(err)
				}
			})
		}
		if err := client.Flush(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	produce(0, records/2)
	stops := []func(){j.startMember(c), j.startMember(c), j.startMember(c)}
	polltest.Until(t, "the first half to be accepted", func() bool { return j.len() == records/2 })
	c.Kill(1)
	produce(records/2, records)
	polltest.Until(t, "all to be accepted", func() bool { return j.len() == records })
	for _, stop := range stops {
		stop()
	}
	for v, n := range j.deliveries {
		if n < 2 {
			t.Errorf("released record %s was delivered %d times, want at least 2", v, n)
		}
	}
	if len(j.redelivered) > 0 {
		t.Errorf("delivered after they were accepted: %v", j.redelivered)
	}
}

// A read_committed share group receives all committed records and no aborted records.
func TestShareGroupReadCommitted(t *testing.T) {
	c := startShareCluster(t, "share.isolation.level", "read_committed")
	producer := c.Client(kgo.DefaultProduceTopic(workTopic), kgo.TransactionalID("sharer"))
	for i := range 6 {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		for range 10 {
			producer.Produce(context.Background(), kgo.StringRecord(fmt.Sprint(i%2 == 0)), nil)
		}
		if err := producer.Flush(context.Background()); err != nil {
			t.Fatal(err)
		}
		if err := producer.EndTransaction(context.Background(), kgo.TransactionEndTry(i%2 == 0)); err != nil {
			t.Fatal(err)
		}
	}
	got := make(map[string]int)
	member := c.Client(kgo.ConsumeTopics(workTopic), kgo.ShareGroup(workGroup))
	polltest.Until(t, "30 records to be shared", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		member.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got[string(r.Value)]++ })
		return got["true"] >= 30
	})
	if got["true"] != 30 || got["false"] != 0 {
		t.Errorf("got counts by commit outcome %v, want 30 committed and 0 aborted", got)
	}
}

// A record with a delivery time is immediately visible to ordinary consumers. A share group with
// delayed delivery receives it only when due.
func TestShareGroupDelayedDelivery(t *testing.T) {
	longtest.Require(t)
	c := startShareCluster(t, "troupe.share.delivery.time.enable", "true")
	due := time.Now().Add(time.Second)
	later, now := kgo.StringRecord("later"), kgo.StringRecord("now")
	later.Headers = []kgo.RecordHeader{{Key: "troupe.delivery.time.ms", Value: fmt.Append(nil, due.UnixMilli())}}
	if err := c.Client(kgo.DefaultProduceTopic(workTopic)).ProduceSync(context.Background(), later,
		now).FirstErr(); err != nil {
		t.Fatal(err)
	}
	consumeBoth := func(description string, client *kgo.Client) {
		remaining := map[string]bool{"later": true, "now": true}
		polltest.Until(t, description, func() bool {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				if delete(remaining, string(r.Value)); r.DeliveryCount() > 0 && string(r.Value) == "later" &&
					time.Now().Before(due) {
					t.Error("record was delivered before its delivery time")
				}
			})
			return len(remaining) == 0
		})
	}
	consumeBoth("both to be read", c.Client(kgo.ConsumeTopics(workTopic)))
	consumeBoth("both to be shared", c.Client(kgo.ConsumeTopics(workTopic), kgo.ShareGroup(workGroup)))
}

// A ShareFetch for a nonexistent group returns no records and writes no orphaned share state.
func TestShareFetchRejectsUnknownGroup(t *testing.T) {
	c := startShareCluster(t)
	client := c.Client(kgo.DefaultProduceTopic(workTopic))
	joins := kmsg.NewPtrShareGroupHeartbeatRequest()
	joins.GroupID, joins.MemberID, joins.SubscribedTopicNames = workGroup, "a", []string{workTopic}
	polltest.Until(t, "a member of another group to join", func() bool {
		got, err := joins.RequestWith(context.Background(), client)
		return err == nil && got.ErrorCode == 0
	})
	if err := client.ProduceSync(context.Background(), kgo.StringRecord("")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopics(context.Background(), workTopic)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range topics[workTopic].Partitions {
		polltest.Until(t, "the leader to reject the unknown group", func() bool {
			got := fetchShared(t, client, "invented", topics[workTopic].ID, p)
			if got != nil && len(got.AcquiredRecords) > 0 {
				t.Fatalf("member of an unknown group acquired %+v", got.AcquiredRecords)
			}
			return got != nil && got.ErrorCode == kerr.UnknownServerError.Code
		})
	}

	c.AwaitCaughtUp() // Any node can list the partitions of the new internal topic.
	ends, err := admin.ListEndOffsets(context.Background(), "__share_group_state")
	if err != nil {
		t.Fatal(err)
	}
	ends.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 || end.Err != nil {
			t.Errorf("share state partition %d: got end offset %d (%v), want 0", end.Partition, end.Offset, end.Err)
		}
	})
}

// fetchShared sends ShareFetch to the partition leader in a new session. It returns nil if there is
// no result for the partition.
func fetchShared(
	t *testing.T, client *kgo.Client, group string, topic kadm.TopicID, p kadm.PartitionDetail,
) *kmsg.ShareFetchResponseTopicPartition {
	r := kmsg.NewPtrShareFetchRequest()
	r.GroupID, r.MemberID = &group, kmsg.StringPtr("a")
	r.MaxWaitMillis, r.MaxBytes, r.MaxRecords, r.BatchSize = 1000, 1<<20, 100, 100
	r.Topics = []kmsg.ShareFetchRequestTopic{
		{TopicID: topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: p.Partition}}},
	}
	resp, err := client.Broker(int(p.Leader)).Request(t.Context(), r)
	if err != nil {
		return nil
	}
	got := resp.(*kmsg.ShareFetchResponse)
	if got.ErrorCode != 0 || len(got.Topics) != 1 {
		return nil
	}
	return &got.Topics[0].Partitions[0]
}

// With share.auto.offset.reset=latest, a group skips the existing records of the original partitions
// but not those of added partitions. Several partitions are added so that some have a leader other than
// the group coordinator.
func TestShareGroupConsumesAddedPartitionsFromStart(t *testing.T) {
	longtest.Require(t)
	const partitions = 4
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic(workTopic, 1),
		troupetest.Setting("share.coordinator.state.topic.num.partitions", "4"))
	client := c.Client()
	admin := kadm.NewClient(client)
	join := kmsg.NewPtrShareGroupHeartbeatRequest()
	join.GroupID, join.MemberID, join.SubscribedTopicNames = workGroup, "a", []string{workTopic}
	awaitAssignment := func(n int) {
		polltest.Until(t, "the assignment", func() bool {
			got, err := join.RequestWith(t.Context(), client)
			return err == nil && got.Assignment != nil && len(got.Assignment.TopicPartitions) == 1 &&
				len(got.Assignment.TopicPartitions[0].Partitions) == n
		})
	}
	awaitAssignment(1)
	if got, err := admin.UpdatePartitions(t.Context(), partitions, workTopic); err != nil || got.Error() != nil {
		t.Fatalf("add partitions: %v, %+v", err, got)
	}
	awaitAssignment(partitions)
	producer := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for p := range int32(partitions) {
		polltest.Until(t, "a record to be produced", func() bool {
			producer.ForceMetadataRefresh()
			return producer.ProduceSync(t.Context(), &kgo.Record{Topic: workTopic, Partition: p}).FirstErr() == nil
		})
	}
	awaitOffsets := func(partition int32, start, lag int64) {
		r := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		r.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: workGroup}}
		polltest.Until(t, fmt.Sprintf("start offset %d and lag %d in partition %d", start, lag, partition),
			func() bool {
				got, err := r.RequestWith(t.Context(), client)
				if err != nil || len(got.Groups) != 1 || len(got.Groups[0].Topics) != 1 {
					return false
				}
				p := got.Groups[0].Topics[0].Partitions[partition]
				return p.StartOffset == start && p.Lag == lag
			})
	}
	awaitOffsets(1, 0, 1) // reported before the first fetch

	join.MemberEpoch = -1
	if _, err := join.RequestWith(t.Context(), client); err != nil {
		t.Fatal(err)
	}
	consumer := c.Client(kgo.ConsumeTopics(workTopic), kgo.ShareGroup(workGroup),
		kgo.FetchMaxWait(100*time.Millisecond))
	ctx := polltest.Context(t)
	delivered := make(map[int32]bool)
	for len(delivered) < partitions-1 && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { delivered[r.Partition] = true })
	}
	if len(delivered) != partitions-1 || delivered[0] {
		t.Fatalf("received records from partitions %v, want 1, 2 and 3", delivered)
	}
	awaitOffsets(0, 1, 0)
}
