//go:build diagnosis

package cli

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// ledgerSessionTimeout keeps the members in their groups on a stalled machine.
const ledgerSessionTimeout = polltest.HangTimeout

// addGroup enters a group whose member is assigned all partitions of the topics. Without a member,
// it stands for a consumer that assigns its own partitions.
func (l *ledger) addGroup(name, kind string, member func() (string, int32), topics ...*topicLog) *groupLog {
	g := &groupLog{name: name, kind: kind, member: member, positions: map[*partitionLog]*groupPosition{}}
	for _, topic := range topics {
		for _, p := range topic.partitions {
			g.position(p)
		}
	}
	l.groups[name] = g
	return g
}

func (l *ledger) addManualGroup(name string) *groupLog { return l.addGroup(name, "classic", nil) }

// joinGroup starts a member of a classic or consumer group. A meteredClient reads on its behalf.
func (l *ledger) joinGroup(name, kind string, topic *topicLog) *groupLog {
	var assigned atomic.Int32
	options := []kgo.Opt{
		kgo.ConsumerGroup(name), kgo.DisableAutoCommit(), kgo.SessionTimeout(ledgerSessionTimeout),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, added map[string][]int32) {
			assigned.Add(int32(len(added[topic.name])))
		}),
	}
	if kind == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}

	member := l.cluster.Client(options...)
	member.PauseFetchTopics(topic.name)
	member.AddConsumeTopics(topic.name)
	polltest.Until(l.t, name+" has its assignment", func() bool { return int(assigned.Load()) >= len(topic.partitions) })
	return l.addGroup(name, kind, member.GroupMetadata, topic)
}

// joinStreamsGroup starts a member of a streams group, and enters its internal topics.
func (l *ledger) joinStreamsGroup(name string, topic *topicLog) *groupLog {
	client := l.cluster.Client()
	member := &load.StreamsMember{Group: name, ID: "worker", Topic: topic.name}
	polltest.Eventually(l.t, name+" has its tasks", func(ctx context.Context) error {
		if err := member.Heartbeat(ctx, client); err != nil || member.TaskCount() < 2*len(topic.partitions) {
			return fmt.Errorf("got %d tasks and error %v", member.TaskCount(), err)
		}
		return nil
	})

	var mu sync.Mutex
	l.repeat(time.Second, func(ctx context.Context) {
		mu.Lock()
		defer mu.Unlock()
		_ = member.Heartbeat(ctx, client) // The next heartbeat is the retry.
	})
	identity := func() (string, int32) {
		mu.Lock()
		defer mu.Unlock()
		return member.ID, member.Epoch
	}

	l.addTopic(name + "-count-changelog").compacted = true
	return l.addGroup(name, "streams", identity, topic, l.addTopic(name+"-words-repartition"))
}

// joinShareGroup starts a member of a share group that begins at the log start.
func (l *ledger) joinShareGroup(name string, topic *topicLog) *groupLog {
	l.observe(ledgerAdmin, "config alter group "+name+" --set share.auto.offset.reset=earliest")
	l.cluster.WaitMetadata()

	client := l.cluster.Client()
	request := kmsg.NewPtrShareGroupHeartbeatRequest()
	request.GroupID = name
	request.MemberID = "worker"
	request.SubscribedTopicNames = []string{topic.name}
	assigned := 0
	heartbeat := func(ctx context.Context) {
		response, err := request.RequestWith(ctx, client)
		if err != nil || response.ErrorCode != 0 {
			return // The next heartbeat is the retry.
		}
		request.MemberEpoch = response.MemberEpoch
		if a := response.Assignment; a != nil && len(a.TopicPartitions) > 0 {
			assigned = len(a.TopicPartitions[0].Partitions)
		}
	}

	polltest.Until(l.t, name+" has its assignment", func() bool {
		heartbeat(l.t.Context())
		return assigned == len(topic.partitions)
	})
	l.repeat(time.Second, heartbeat)
	return l.addGroup(name, "share", func() (string, int32) { return "worker", 0 }, topic)
}

// commit commits an offset as the group's member, or as a consumer that assigns its own partitions.
func (l *ledger) commit(ctx context.Context, g *groupLog, p *partitionLog, offset int64) error {
	l.operations.RLock()
	defer l.operations.RUnlock()

	partition := kmsg.NewOffsetCommitRequestTopicPartition()
	partition.Partition = p.index
	partition.Offset = offset
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group = g.name
	request.Topics = []kmsg.OffsetCommitRequestTopic{
		{Topic: p.topic.name, TopicID: p.topic.id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{partition}},
	}

	begin := time.Now()
	err := polltest.Poll(polltest.HangTimeout, func(context.Context) error {
		if g.member != nil {
			request.MemberID, request.Generation = g.member()
		}
		response, err := request.RequestWith(ctx, l.committer)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	})

	l.record(func() { g.position(p).commit(periodSince(begin), offset) })
	return errors.Join(err, ctx.Err())
}

// consume reads a partition up to offset, and commits that offset.
func (l *ledger) consume(c *meteredClient, g *groupLog, p *partitionLog, offset int64) {
	c.readTo(p, offset)
	l.must(l.commit(polltest.Context(l.t), g, p, offset))
}

// consumeShared acquires the first batch of a partition. It accepts all of its records except a
// random range, so that completed records follow the start offset.
func (l *ledger) consumeShared(c *meteredClient, g *groupLog, p *partitionLog) {
	count := p.batches[0].next
	gapStart := 1 + l.random.Int64N(count/2)
	gapEnd := gapStart + 1 + l.random.Int64N(count/4)

	var accepted []int64
	acknowledgement := kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{LastOffset: count - 1}
	for offset := range count {
		outcome := kgo.AckRelease
		if offset < gapStart || offset >= gapEnd {
			outcome = kgo.AckAccept
			accepted = append(accepted, offset)
		}
		acknowledgement.AcknowledgeTypes = append(acknowledgement.AcknowledgeTypes, int8(outcome))
	}

	memberID, _ := g.member()
	fetch := kmsg.NewPtrShareFetchRequest()
	fetch.GroupID, fetch.MemberID = &g.name, &memberID
	fetch.MaxWaitMillis, fetch.MaxBytes, fetch.MaxRecords, fetch.BatchSize = 500, 1, 1, 1
	fetch.Topics = []kmsg.ShareFetchRequestTopic{
		{TopicID: p.topic.id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: p.index}}},
	}
	acknowledge := kmsg.NewPtrShareAcknowledgeRequest()
	acknowledge.GroupID, acknowledge.MemberID = &g.name, &memberID
	acknowledge.ShareSessionEpoch = -1 // closes the session
	acknowledge.Topics = []kmsg.ShareAcknowledgeRequestTopic{{
		TopicID: p.topic.id,
		Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			Partition:              p.index,
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{acknowledgement},
		}},
	}}

	begin := time.Now()
	polltest.Eventually(l.t, "acknowledge records of "+p.String(), func(ctx context.Context) error {
		leader, err := c.readFromLeader(ctx, p, func(leader *kgo.Broker) ([]byte, error) {
			response, err := fetch.RequestWith(ctx, leader)
			if err != nil || len(response.Topics) == 0 {
				return nil, err
			}
			got := response.Topics[0].Partitions[0]
			return got.Records, kerr.ErrorForCode(got.ErrorCode)
		})
		if err != nil {
			return err
		}

		response, err := acknowledge.RequestWith(ctx, leader)
		if err != nil || response.ErrorCode != 0 {
			return fmt.Errorf("got %+v and error %v", response, err)
		}
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	})
	g.position(p).acknowledge(periodSince(begin), accepted)
}

// moveLeader makes node the preferred leader of a partition, and waits until it leads.
func (l *ledger) moveLeader(p *partitionLog, node int32) {
	order := []int32{node}
	for _, replica := range p.replicas {
		if replica != node {
			order = append(order, replica)
		}
	}

	admin := l.cluster.Admin()
	polltest.Eventually(l.t, fmt.Sprintf("node %d leads %s", node, p), func(ctx context.Context) error {
		assignment := kadm.AlterPartitionAssignmentsReq{p.topic.name: {p.index: order}}
		_, reorderErr := admin.AlterPartitionAssignments(ctx, assignment)
		_, electErr := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{p.topic.name: {p.index: {}}})
		if leader := l.cluster.Leader(p.topic.name, p.index).ID; leader != node {
			return errors.Join(fmt.Errorf("node %d leads", leader), reorderErr, electErr)
		}
		return nil
	})
}
