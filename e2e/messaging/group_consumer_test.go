package messaging

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const workTopic, workGroup, workPartitions = "work", "workers", 6

// startGroupCluster starts three nodes with short heartbeat and assignment intervals.
func startGroupCluster(t *testing.T) *troupetest.Cluster {
	return inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic(workTopic, workPartitions),
		troupetest.Setting("group.consumer.heartbeat.interval.ms", "100"),
		troupetest.Setting("group.consumer.assignment.interval.ms", "0"))
}

// groupMember consumes and commits records until it leaves the group.
type groupMember struct {
	client *kgo.Client
	done   chan struct{}
	read   *readCounts
}

// readCounts counts the deliveries of each record value.
type readCounts struct {
	mu      sync.Mutex
	records map[string]int
}

func (c *readCounts) add(r *kgo.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.records[string(r.Value)]++
}

func (c *readCounts) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.records)
}

// startConsumerMember starts a member that uses the consumer protocol (KIP-848).
func startConsumerMember(t *testing.T, c *troupetest.Cluster, read *readCounts) *groupMember {
	return startMember(t, c, read, kgo.ServerSideBalancer())
}

func startMember(t *testing.T, c *troupetest.Cluster, read *readCounts, more ...kgo.Opt) *groupMember {
	options := append([]kgo.Opt{
		kgo.ConsumeTopics(workTopic), kgo.ConsumerGroup(workGroup), kgo.Balancers(kgo.CooperativeStickyBalancer()),
		kgo.HeartbeatInterval(100 * time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.AutoCommitMarks(),
		kgo.AutoCommitInterval(100 * time.Millisecond),
		kgo.BlockRebalanceOnPoll(),
	}, more...)
	m := &groupMember{c.Client(options...), make(chan struct{}), read}
	go m.consumeLoop()
	return m
}

func (m *groupMember) consumeLoop() {
	defer close(m.done)
	for {
		fetched := m.client.PollRecords(context.Background(), 20)
		if fetched.IsClientClosed() {
			return
		}
		fetched.EachRecord(func(r *kgo.Record) {
			m.read.add(r)
			m.client.MarkCommitRecords(r)
		})
		m.client.AllowRebalance()
	}
}

// leave leaves the group gracefully and waits for the consume loop to exit.
func (m *groupMember) leave() {
	m.client.CloseAllowingRebalance()
	<-m.done
}

func produceWork(t *testing.T, client *kgo.Client, from, to int) {
	t.Helper()
	ctx := polltest.Context(t)
	for i := from; i < to; i++ {
		record := &kgo.Record{Topic: workTopic, Partition: int32(i % workPartitions), Value: fmt.Append(nil, i)}
		client.Produce(ctx, record, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := client.Flush(ctx); err != nil {
		t.Fatal(err)
	}
}

// awaitBalanced waits until the group is stable with the given member count and an even assignment.
func awaitBalanced(t *testing.T, admin *kadm.Client, members int) {
	t.Helper()
	var g kadm.DescribedConsumerGroup
	defer func() {
		if t.Failed() {
			t.Logf("the group is %+v", g)
		}
	}()
	polltest.Until(t, fmt.Sprintf("%d members have balanced assignments", members), func() bool {
		all, err := admin.DescribeConsumerGroups(context.Background(), workGroup)
		g = all[workGroup]
		if err != nil || g.Err != nil || g.State != "Stable" || len(g.Members) != members {
			return false
		}
		var sizes []int
		for _, m := range g.Members {
			n := 0
			for _, p := range m.Assignment {
				n += len(p)
			}
			sizes = append(sizes, n)
		}
		return slices.Min(sizes) >= workPartitions/members && slices.Max(sizes) <= (workPartitions+members-1)/members
	})
}

// A consumer-protocol group consumes every record while members join and leave and its coordinator
// is killed.
func TestConsumerProtocol(t *testing.T) {
	c := startGroupCluster(t)
	producer := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin, read := kadm.NewClient(c.Client()), &readCounts{records: make(map[string]int)}
	produceWork(t, producer, 0, 300)
	first := startConsumerMember(t, c, read)
	awaitBalanced(t, admin, 1)
	second, third := startConsumerMember(t, c, read), startConsumerMember(t, c, read)
	awaitBalanced(t, admin, 3)
	produceWork(t, producer, 300, 600)

	killed := c.CoordinatorOf(workGroup)
	c.Kill(killed)
	produceWork(t, producer, 600, 900)
	polltest.Until(t, "all records are consumed", func() bool { return read.len() == 900 })
	c.Restart(killed)

	third.leave()
	awaitBalanced(t, admin, 2)
	produceWork(t, producer, 900, 1200)
	polltest.Until(t, "all records are consumed", func() bool { return read.len() == 1200 })
	first.leave()
	second.leave()

	if sum := sumCommittedOffsets(t, admin); sum != 1200 {
		t.Errorf("committed offsets sum to %d, want 1200", sum)
	}
}

// An active group migrates member by member from the classic protocol to the consumer protocol and
// back.
func TestGroupProtocolUpgradeAndDowngrade(t *testing.T) {
	longtest.Require(t)
	c := startGroupCluster(t)
	producer := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin, read := kadm.NewClient(c.Client()), &readCounts{records: make(map[string]int)}
	all := 0
	more := func() {
		t.Helper()
		produceWork(t, producer, all, all+300)
		all += 300
		polltest.Until(t, "all records are consumed", func() bool { return read.len() == all })
	}
	old := []*groupMember{startMember(t, c, read), startMember(t, c, read)}
	more()
	for i := range old {
		next := startConsumerMember(t, c, read)
		awaitBalanced(t, admin, 3)
		more()
		old[i].leave()
		old[i] = next
		awaitBalanced(t, admin, 2)
		more()
	}
	classicMember := startMember(t, c, read)
	awaitBalanced(t, admin, 3)
	for _, m := range old {
		m.leave()
	}
	more()
	polltest.Until(t, "the group is classic again, with one member that owns all partitions", func() bool {
		all, err := admin.DescribeGroups(context.Background(), workGroup)
		g := all[workGroup]
		return err == nil && g.Err == nil && g.State == "Stable" && len(g.Members) == 1 &&
			len(g.AssignedPartitions()[workTopic]) == workPartitions
	})
	more()
	classicMember.leave()
	if sum := sumCommittedOffsets(t, admin); sum != int64(all) {
		t.Errorf("committed offsets sum to %d, want %d", sum, all)
	}
	duplicates := 0
	for _, n := range read.records {
		duplicates += n - 1
	}
	if duplicates > 0 {
		t.Logf("%d records were read twice", duplicates)
	}
}

// sumCommittedOffsets returns the sum of the group's committed offsets.
func sumCommittedOffsets(t *testing.T, admin *kadm.Client) (sum int64) {
	t.Helper()
	offsets, err := admin.FetchOffsets(context.Background(), workGroup)
	if err != nil {
		t.Fatal(err)
	}
	offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
	return sum
}

// sendHeartbeat sends a ConsumerGroupHeartbeat request for a simulated member.
func sendHeartbeat(t *testing.T, client *kgo.Client, id string, epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
	t.Helper()
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch = workGroup, id, epoch
	if epoch == 0 {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics =
			1000, []string{workTopic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	got, err := r.RequestWith(context.Background(), client)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// commitOffset commits offset 1 as the given member and returns the partition's error.
func commitOffset(t *testing.T, client *kgo.Client, id string, epoch int32) error {
	t.Helper()
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Group, r.MemberID, r.Generation = workGroup, id, epoch
	rt, rp := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
	rt.Topic, rt.TopicID, rp.Offset = workTopic, workTopicID(t, client), 1
	rt.Partitions = append(rt.Partitions, rp)
	r.Topics = append(r.Topics, rt)
	got, err := r.RequestWith(context.Background(), client)
	if err != nil {
		t.Fatal(err)
	}
	return kerr.ErrorForCode(got.Topics[0].Partitions[0].ErrorCode)
}

func workTopicID(t *testing.T, client *kgo.Client) [16]byte {
	t.Helper()
	all, err := kadm.NewClient(client).ListTopics(context.Background(), workTopic)
	if err != nil || all[workTopic].Err != nil {
		t.Fatal(err, all[workTopic].Err)
	}
	return all[workTopic].ID
}

// A member that does not revoke partitions within its rebalance timeout is removed and can no
// longer commit.
func TestFencedMemberCannotCommit(t *testing.T) {
	longtest.Require(t)
	c := startGroupCluster(t)
	produceWork(t, c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())), 0, 60)
	client := c.Client()
	polltest.Until(t, "the coordinator is available", func() bool {
		return sendHeartbeat(t, client, "stuck", 0).ErrorCode == 0
	})
	epoch := sendHeartbeat(t, client, "stuck", 0).MemberEpoch
	if epoch < 2 {
		t.Errorf("got first member epoch %d, want at least 2", epoch)
	}
	if err := commitOffset(t, client, "stuck", epoch); err != nil {
		t.Fatal(err)
	}
	read := &readCounts{records: make(map[string]int)}
	other := startConsumerMember(t, c, read)
	polltest.Until(t, "the stuck member is removed", func() bool {
		return kerr.ErrorForCode(sendHeartbeat(t, client, "stuck", epoch).ErrorCode) == kerr.UnknownMemberID
	})
	if err := commitOffset(t, client, "stuck", epoch); err != kerr.UnknownMemberID {
		t.Errorf("commit by a removed member: got %v, want UNKNOWN_MEMBER_ID", err)
	}
	awaitBalanced(t, kadm.NewClient(client), 1)
	polltest.Until(t, "all records are consumed", func() bool { return read.len() >= 59 })
	other.leave()
}

// A group configuration overrides the broker default.
func TestGroupConfigOverridesHeartbeatInterval(t *testing.T) {
	c := startGroupCluster(t)
	client := c.Client()
	polltest.Until(t, "the coordinator is available", func() bool {
		return sendHeartbeat(t, client, "m", 0).ErrorCode == 0
	})
	alter := func(value string) error {
		r := kmsg.NewPtrIncrementalAlterConfigsRequest()
		one, config :=
			kmsg.NewIncrementalAlterConfigsRequestResource(), kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		one.ResourceType, one.ResourceName, config.Name, config.Value =
			kmsg.ConfigResourceTypeGroupConfig, workGroup, "consumer.heartbeat.interval.ms", &value
		one.Configs = append(one.Configs, config)
		r.Resources = append(r.Resources, one)
		got, err := r.RequestWith(context.Background(), client)
		if err != nil {
			t.Fatal(err)
		}
		return kerr.ErrorForCode(got.Resources[0].ErrorCode)
	}
	if err := alter("1"); err != kerr.InvalidConfig {
		t.Errorf("heartbeat interval below the minimum: got %v, want INVALID_CONFIG", err)
	}
	if err := alter("7000"); err != nil {
		t.Fatal(err)
	}
	polltest.Until(t, "the member receives the new interval", func() bool {
		return sendHeartbeat(t, client, "m", 0).HeartbeatIntervalMillis == 7000
	})
	r := kmsg.NewPtrDescribeConfigsRequest()
	r.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: workGroup},
	}
	listed := 0
	for _, s := range configdef.GroupSettings {
		if !configdef.IsUnlisted(s.Name) {
			listed++
		}
	}
	polltest.Until(t, "DescribeConfigs reports the override", func() bool { // the broker may lag behind the coordinator
		got, err := r.RequestWith(context.Background(), client)
		if err != nil || len(got.Resources[0].Configs) != listed {
			t.Fatal(err, got)
		}
		interval := got.Resources[0].Configs[0]
		return *interval.Value == "7000" && interval.Source == kmsg.ConfigSourceGroupConfig
	})
}
