package members

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Special member epochs in heartbeat requests.
const (
	joinEpoch  = 0
	leaveEpoch = -1
)

// member is a lightweight consumer group member.
type member struct {
	g     *Group
	cl    *kgo.Client // client that connects only to the group coordinator
	id    string
	epoch int32

	mu         sync.Mutex
	assignment []int32 // sorted partitions

	stop    func()
	running sync.WaitGroup // heartbeat and fetch goroutines
}

func (g *Group) newMember() (*member, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(g.coordinator), kgo.RequestTimeoutOverhead(time.Minute))
	return &member{g: g, cl: cl, id: rand.Text(), stop: func() {}}, err
}

func (m *member) start(ctx context.Context) {
	ctx, m.stop = context.WithCancel(ctx)
	m.running.Go(func() {
		if err := m.heartbeatLoop(ctx); err != nil && ctx.Err() == nil {
			m.g.fail(fmt.Errorf("heartbeat in group %s: %w", m.g.name, err))
		}
	})
}

// stopAndWait cancels the member's goroutines and waits for them.
func (m *member) stopAndWait() {
	m.stop()
	m.running.Wait()
}

// heartbeatLoop sends heartbeats until ctx is done, rejoining if the member is fenced.
func (m *member) heartbeatLoop(ctx context.Context) error {
	r := m.newHeartbeat(joinEpoch)
	for {
		got, err := m.sendHeartbeat(ctx, r)
		switch {
		case err == kerr.FencedMemberEpoch || err == kerr.UnknownMemberID:
			m.applyAssignment(ctx, nil)
			r = m.newHeartbeat(joinEpoch)
			continue
		case kerr.IsRetriable(err):
			sleepContext(ctx, 100*time.Millisecond)
			continue
		case err != nil:
			return err
		}
		m.epoch, r = got.MemberEpoch, m.newHeartbeat(got.MemberEpoch)
		if got.Assignment != nil && m.applyAssignment(ctx, m.assignedPartitions(got.Assignment)) {
			r.Topics = m.ownedPartitions()
			continue
		}
		if sleepContext(ctx, time.Duration(got.HeartbeatIntervalMillis)*time.Millisecond); ctx.Err() != nil {
			return nil
		}
	}
}

func (m *member) sendHeartbeat(
	ctx context.Context, r *kmsg.ConsumerGroupHeartbeatRequest,
) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	got, err := r.RequestWith(ctx, m.cl.SeedBrokers()[0])
	if err != nil {
		return nil, err
	}
	return got, kerr.ErrorForCode(got.ErrorCode)
}

// newHeartbeat builds a heartbeat request. Only a join includes the subscription.
func (m *member) newHeartbeat(epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch = m.g.name, m.id, epoch
	if epoch == joinEpoch {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics =
			60_000, []string{m.g.topic.Name}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	return r
}

func (m *member) ownedPartitions() []kmsg.ConsumerGroupHeartbeatRequestTopic {
	t := kmsg.NewConsumerGroupHeartbeatRequestTopic()
	t.TopicID, t.Partitions = m.g.topic.id, m.assignment
	if len(m.assignment) == 0 {
		return []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	return []kmsg.ConsumerGroupHeartbeatRequestTopic{t}
}

func (m *member) assignedPartitions(a *kmsg.ConsumerGroupHeartbeatResponseAssignment) (all []int32) {
	for _, t := range a.Topics {
		all = append(all, t.Partitions...)
	}
	slices.Sort(all)
	return all
}

// applyAssignment replaces the assignment, starts fetching added partitions and reports whether it
// changed.
func (m *member) applyAssignment(ctx context.Context, all []int32) bool {
	m.mu.Lock()
	previous := m.assignment
	m.assignment = all
	m.mu.Unlock()
	if slices.Equal(previous, all) {
		return false
	}
	m.g.setConsuming(m, subtractSorted(previous, all), false)
	m.running.Go(func() {
		if err := m.fetchFirstRecords(ctx, subtractSorted(all, previous)); err != nil && ctx.Err() == nil {
			m.g.fail(fmt.Errorf("fetch in group %s: %w", m.g.name, err))
		}
	})
	return true
}

func subtractSorted(all, some []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(all), func(p int32) bool {
		_, found := slices.BinarySearch(some, p)
		return found
	})
}

// fetchFirstRecords requests the committed offsets, then fetches until each partition returns a
// record.
func (m *member) fetchFirstRecords(ctx context.Context, partitions []int32) error {
	if len(partitions) == 0 {
		return nil
	}
	r, of := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestGroup()
	of.Group = m.g.name
	r.Groups = append(r.Groups, of)
	if _, err := r.RequestWith(ctx, m.cl.SeedBrokers()[0]); err != nil {
		return err
	}
	byLeader := map[int32][]int32{}
	for _, p := range partitions {
		byLeader[m.g.topic.leaders[p]] = append(byLeader[m.g.topic.leaders[p]], p)
	}
	for leader, led := range byLeader {
		for len(led) > 0 {
			got, err := m.fetch(ctx, leader, led)
			if err != nil {
				return err
			}
			led = subtractSorted(led, got)
		}
	}
	return nil
}

// fetch returns the partitions that returned records and marks those still assigned as consumed.
func (m *member) fetch(ctx context.Context, leader int32, partitions []int32) (got []int32, err error) {
	r, t := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic()
	r.MaxWaitMillis, r.MinBytes, r.MaxBytes = 500, 1, 50<<20
	t.Topic, t.TopicID = m.g.topic.Name, m.g.topic.id
	for _, p := range partitions {
		one := kmsg.NewFetchRequestTopicPartition()
		one.Partition, one.PartitionMaxBytes = p, 1<<20
		t.Partitions = append(t.Partitions, one)
	}
	r.Topics = append(r.Topics, t)
	resp, err := r.RequestWith(ctx, m.g.reader.Broker(int(leader)))
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, err
			}
			if len(p.RecordBatches) > 0 {
				got = append(got, p.Partition)
			}
		}
	}
	slices.Sort(got)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.g.setConsuming(m, slices.DeleteFunc(slices.Clone(got), func(p int32) bool {
		_, has := slices.BinarySearch(m.assignment, p)
		return !has
	}), true)
	return got, nil
}
