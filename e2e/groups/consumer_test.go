package groups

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

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

const topic, group, partitions = "work", "workers", 6

// start makes a cluster whose members of groups hear of each other soon.
func start(t *testing.T) *troupetest.Cluster {
	return troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic(topic, partitions),
		troupetest.Setting("group.consumer.heartbeat.interval.ms", "100"), troupetest.Setting("group.consumer.assignment.interval.ms", "0"))
}

// member reads as part of the group and commits what it has read, until it is stopped.
type member struct {
	client *kgo.Client
	done   chan struct{}
	read   *tally
}

// tally counts, for each record, how often it was read.
type tally struct {
	mu      sync.Mutex
	records map[string]int
}

func (c *tally) add(r *kgo.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.records[string(r.Value)]++
}

func (c *tally) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.records)
}

// join begins a member of the consumer protocol.
func join(t *testing.T, c *troupetest.Cluster, read *tally) *member {
	return joinBy(t, c, read, kgo.ServerSideBalancer())
}

func joinBy(t *testing.T, c *troupetest.Cluster, read *tally, more ...kgo.Opt) *member {
	options := append([]kgo.Opt{
		kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.HeartbeatInterval(100 * time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.AutoCommitMarks(), kgo.AutoCommitInterval(100 * time.Millisecond),
		kgo.BlockRebalanceOnPoll(),
	}, more...)
	m := &member{c.Client(options...), make(chan struct{}), read}
	go m.work()
	return m
}

func (m *member) work() {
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

// leave has a member leave in good order.
func (m *member) leave() {
	m.client.CloseAllowingRebalance()
	<-m.done
}

func produce(t *testing.T, client *kgo.Client, from, to int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for i := from; i < to; i++ {
		client.Produce(ctx, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: fmt.Append(nil, i)}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := client.Flush(ctx); err != nil {
		t.Fatal(err)
	}
}

// patience is for machines that have other things to do.
const patience = time.Minute

// await polls until something holds.
func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("not within a minute: %s", what)
		}
	}
}

// settled waits until so many members share all partitions evenly, and are told so.
func settled(t *testing.T, admin *kadm.Client, members int) {
	t.Helper()
	var g kadm.DescribedConsumerGroup
	defer func() {
		if t.Failed() {
			t.Logf("the group is %+v", g)
		}
	}()
	await(t, fmt.Sprintf("%d members share the work", members), func() bool {
		all, err := admin.DescribeConsumerGroups(context.Background(), group)
		g = all[group]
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
		return slices.Min(sizes) >= partitions/members && slices.Max(sizes) <= (partitions+members-1)/members
	})
}

// A group of the consumer protocol reads everything while members join and leave, one is cut off,
// and the broker that coordinates it is killed.
func TestConsumerProtocol(t *testing.T) {
	c := start(t)
	producer := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin, read := kadm.NewClient(c.Client()), &tally{records: make(map[string]int)}
	produce(t, producer, 0, 300)
	first := join(t, c, read)
	settled(t, admin, 1)
	second, third := join(t, c, read), join(t, c, read)
	settled(t, admin, 3)
	produce(t, producer, 300, 600)

	coordinators := admin.FindGroupCoordinators(context.Background(), group)
	killed := int(coordinators[group].NodeID)
	c.Kill(killed)
	produce(t, producer, 600, 900)
	await(t, "everything is read", func() bool { return read.len() == 900 })
	c.Restart(killed)

	third.leave()
	settled(t, admin, 2)
	produce(t, producer, 900, 1200)
	await(t, "everything is read", func() bool { return read.len() == 1200 })
	first.leave()
	second.leave()

	if sum := committed(t, admin); sum != 1200 {
		t.Errorf("%d records are committed of 1200", sum)
	}
}

// The clients of a group are brought from the classic protocol to the consumer protocol one by one,
// and back, while they work.
func TestFromOneProtocolToTheOther(t *testing.T) {
	c := start(t)
	producer := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin, read := kadm.NewClient(c.Client()), &tally{records: make(map[string]int)}
	all := 0
	more := func() {
		t.Helper()
		produce(t, producer, all, all+300)
		all += 300
		await(t, "everything is read", func() bool { return read.len() == all })
	}
	old := []*member{joinBy(t, c, read), joinBy(t, c, read)}
	more()
	for i := range old {
		next := join(t, c, read)
		settled(t, admin, 3)
		more()
		old[i].leave()
		old[i] = next
		settled(t, admin, 2)
		more()
	}
	back := joinBy(t, c, read)
	settled(t, admin, 3)
	for _, m := range old {
		m.leave()
	}
	more()
	await(t, "the group is classic again, and the one member reads everything", func() bool {
		all, err := admin.DescribeGroups(context.Background(), group)
		g := all[group]
		return err == nil && g.Err == nil && g.State == "Stable" && len(g.Members) == 1 && len(g.AssignedPartitions()[topic]) == partitions
	})
	more()
	back.leave()
	if sum := committed(t, admin); sum != int64(all) {
		t.Errorf("%d records are committed of %d", sum, all)
	}
	again := 0
	for _, n := range read.records {
		again += n - 1
	}
	if again > 0 {
		t.Logf("%d records were read twice", again)
	}
}

// committed is how many records of the topic the group has behind it.
func committed(t *testing.T, admin *kadm.Client) (sum int64) {
	t.Helper()
	offsets, err := admin.FetchOffsets(context.Background(), group)
	if err != nil {
		t.Fatal(err)
	}
	offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
	return sum
}

// beat sends a heartbeat of a member that a test plays itself.
func beat(t *testing.T, client *kgo.Client, id string, epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
	t.Helper()
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch = group, id, epoch
	if epoch == 0 {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics = 1000, []string{topic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	got, err := r.RequestWith(context.Background(), client)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// commits tells what becomes of a commit.
func commits(t *testing.T, client *kgo.Client, id string, epoch int32) error {
	t.Helper()
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Group, r.MemberID, r.Generation = group, id, epoch
	rt, rp := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
	rt.Topic, rt.TopicID, rp.Offset = topic, topicID(t, client), 1
	rt.Partitions = append(rt.Partitions, rp)
	r.Topics = append(r.Topics, rt)
	got, err := r.RequestWith(context.Background(), client)
	if err != nil {
		t.Fatal(err)
	}
	return kerr.ErrorForCode(got.Topics[0].Partitions[0].ErrorCode)
}

func topicID(t *testing.T, client *kgo.Client) [16]byte {
	t.Helper()
	all, err := kadm.NewClient(client).ListTopics(context.Background(), topic)
	if err != nil || all[topic].Err != nil {
		t.Fatal(err, all[topic].Err)
	}
	return all[topic].ID
}

// Who does not give up in time what others wait for is removed, and commits nothing any more.
func TestWhoIsFencedCommitsNothing(t *testing.T) {
	c := start(t)
	produce(t, c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())), 0, 60)
	client := c.Client()
	await(t, "somebody coordinates the group", func() bool { return beat(t, client, "stuck", 0).ErrorCode == 0 })
	epoch := beat(t, client, "stuck", 0).MemberEpoch
	if err := commits(t, client, "stuck", epoch); err != nil {
		t.Fatal(err)
	}
	read := &tally{records: make(map[string]int)}
	other := join(t, c, read)
	await(t, "the group goes on without the one that is stuck", func() bool {
		return kerr.ErrorForCode(beat(t, client, "stuck", epoch).ErrorCode) == kerr.UnknownMemberID
	})
	if err := commits(t, client, "stuck", epoch); err != kerr.UnknownMemberID {
		t.Errorf("a member that was removed commits: %v", err)
	}
	settled(t, kadm.NewClient(client), 1)
	await(t, "everything is read", func() bool { return read.len() >= 59 })
	other.leave()
}

// A group may have settings of its own, by Kafka's configs of groups.
func TestSettingsOfOneGroup(t *testing.T) {
	c := start(t)
	client := c.Client()
	await(t, "somebody coordinates the group", func() bool { return beat(t, client, "m", 0).ErrorCode == 0 })
	alter := func(value string) error {
		r := kmsg.NewPtrIncrementalAlterConfigsRequest()
		one, config := kmsg.NewIncrementalAlterConfigsRequestResource(), kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		one.ResourceType, one.ResourceName, config.Name, config.Value = kmsg.ConfigResourceTypeGroupConfig, group, "consumer.heartbeat.interval.ms", &value
		one.Configs = append(one.Configs, config)
		r.Resources = append(r.Resources, one)
		got, err := r.RequestWith(context.Background(), client)
		if err != nil {
			t.Fatal(err)
		}
		return kerr.ErrorForCode(got.Resources[0].ErrorCode)
	}
	if err := alter("1"); err != kerr.InvalidConfig {
		t.Errorf("less than group.consumer.min.heartbeat.interval.ms: %v", err)
	}
	if err := alter("7000"); err != nil {
		t.Fatal(err)
	}
	await(t, "the member is told", func() bool { return beat(t, client, "m", 0).HeartbeatIntervalMillis == 7000 })
	r := kmsg.NewPtrDescribeConfigsRequest()
	r.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}}
	got, err := r.RequestWith(context.Background(), client)
	if err != nil || len(got.Resources[0].Configs) != len(configdef.GroupSettings) {
		t.Fatal(err, got)
	}
	if interval := got.Resources[0].Configs[0]; *interval.Value != "7000" || interval.Source != kmsg.ConfigSourceGroupConfig {
		t.Errorf("%+v", interval)
	}
}
