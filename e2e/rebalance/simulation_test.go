//go:build long

package rebalance_test

import (
	"container/heap"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/rebalance"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/assignor"
	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/consumer"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
)

// Simulated latencies, in milliseconds.
const (
	networkDelayMS = 1 // network delay between a member and its coordinator
	commitMS       = 5
)

// simulation runs a group coordinator, its log and its members in virtual time.
type simulation struct {
	topic       rebalance.Topic
	now         int64
	next        events
	eventSeq    int // sequence number of the latest event
	coord       *group.Coordinator
	incarnation int // incremented on each failover
	ids         int
	log         []coordination.Record
	uncommitted []*coordination.Write
	departed    map[*rebalance.Member]bool
}

func newSimulation(t rebalance.Topic) *simulation {
	w := &simulation{topic: t, now: 1_000_000, departed: make(map[*rebalance.Member]bool)}
	w.coord = w.newCoordinator()
	return w
}

// newCoordinator returns a coordinator with a node's default timing.
func (s *simulation) newCoordinator() *group.Coordinator {
	session := func(string) int64 { return rebalance.SessionTimeout.Milliseconds() }
	return group.New(group.Config{
		Classic: classic.Config{
			InitialRebalanceDelayMS: 3000,
			MinSessionTimeoutMS:     6000,
			MaxSessionTimeoutMS:     1_800_000,
			MaxSize:                 1 << 30,
		},
		Consumer: consumer.Config{
			SessionTimeoutMS:   session,
			MaxSize:            1 << 30,
			Assignors:          assignor.Names,
			AssignmentInterval: member.FixedInterval(1000),
		},
		Share: share.Config{
			SessionTimeoutMS:   session,
			MaxSize:            1 << 30,
			AssignmentInterval: member.FixedInterval(1000),
		},
		Streams: streams.Config{
			SessionTimeoutMS:   session,
			MaxSize:            1 << 30,
			InitialDelay:       member.FixedInterval(3000),
			AssignmentInterval: member.FixedInterval(1000),
		},
	}, func() string { s.ids++; return fmt.Sprint(s.ids) })
}

// failOver replaces the coordinator and replays the committed log.
func (s *simulation) failOver() error {
	s.incarnation++
	s.uncommitted = nil
	s.coord.Abandon(kerr.NotCoordinator)
	s.coord = s.newCoordinator()
	for _, r := range s.log {
		if err := s.coord.Replay(coordination.NoProducer, r); err != nil {
			return err
		}
	}
	s.coord.OnLoaded(s.now)
	return nil
}

// event is a scheduled callback. Events with equal times run in creation order.
type event struct {
	at  int64
	seq int
	do  func()
}

type events []event

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].seq < e[j].seq
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

func (s *simulation) after(ms int64, do func()) {
	s.eventSeq++
	heap.Push(&s.next, event{s.now + ms, s.eventSeq, do})
}

// run advances virtual time by ms milliseconds.
func (s *simulation) run(ms int64) {
	end := s.now + ms
	for {
		due, next := s.coord.NextDeadline(), end+1
		if len(s.next) > 0 {
			next = s.next[0].at
		}
		switch {
		case due != 0 && due <= min(next, end):
			s.now = max(s.now, due)
			s.coord.Expire(s.now)
		case next <= end:
			s.now = next
			heap.Pop(&s.next).(event).do()
		default:
			s.now = end
			return
		}
		s.scheduleCommit()
	}
}

// scheduleCommit commits the coordinator's pending writes after commitMS, unless a failover occurs
// first.
func (s *simulation) scheduleCommit() {
	writes, incarnation := s.coord.TakeWrites(), s.incarnation
	if len(writes) == 0 {
		return
	}
	s.uncommitted = append(s.uncommitted, writes...)
	s.after(commitMS, func() {
		if incarnation != s.incarnation {
			return
		}
		for _, one := range writes {
			s.log = append(s.log, one.Records...)
		}
		s.uncommitted = s.uncommitted[len(writes):]
		s.coord.Committed(s.now, len(writes))
	})
}

// driveMember runs a member's request loop until it leaves.
func (s *simulation) driveMember(m *rebalance.Member) {
	if s.departed[m] {
		return
	}
	s.dispatch(m.NextRequest(), func(r kmsg.Response) {
		s.after(networkDelayMS, func() {
			if !s.departed[m] {
				s.after(networkDelayMS+m.HandleResponse(time.UnixMilli(s.now), r).Milliseconds(),
					func() { s.driveMember(m) })
			}
		})
	})
}

// dispatch passes a request to the coordinator.
func (s *simulation) dispatch(r kmsg.Request, reply coordination.Reply) {
	client, requestContext := member.Client{ID: "storm", Host: "/127.0.0.1"}, s.requestContext
	switch r := r.(type) {
	case *kmsg.JoinGroupRequest:
		s.coord.Consumer.ClassicJoin(s.now, client, r, requestContext, reply)
	case *kmsg.SyncGroupRequest:
		s.coord.Consumer.ClassicSync(s.now, r, reply)
	case *kmsg.HeartbeatRequest:
		s.coord.Consumer.ClassicHeartbeat(s.now, r, requestContext, reply)
	case *kmsg.LeaveGroupRequest:
		s.coord.Consumer.ClassicLeave(s.now, r, reply)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		s.coord.Consumer.Heartbeat(s.now, client, r, requestContext(), reply)
	case *kmsg.ShareGroupHeartbeatRequest:
		s.coord.Share.Heartbeat(s.now, client, r, requestContext(), reply)
	case *kmsg.StreamsGroupHeartbeatRequest:
		s.coord.Streams.Heartbeat(s.now, client, r, streams.HeartbeatContext{RequestContext: requestContext()},
			func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { reply(r) })
	}
}

func (s *simulation) requestContext() member.RequestContext {
	return member.RequestContext{
		Version:             1,
		SessionTimeoutMS:    rebalance.SessionTimeout.Milliseconds(),
		HeartbeatIntervalMS: 5000,
		AuthorizedTopics:    func() []string { return []string{s.topic.Name} },
		Topics: func(name string) ([16]byte, int) {
			if name != s.topic.Name {
				return [16]byte{}, 0
			}
			return s.topic.ID, int(s.topic.Partitions)
		},
	}
}
