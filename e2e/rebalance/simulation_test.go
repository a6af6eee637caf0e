package rebalance_test

import (
	"container/heap"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/rebalance"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/assignor"
	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/consumer"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/share"
	"github.com/troupe-mq/troupe/protocol/group/streams"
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
func (w *simulation) newCoordinator() *group.Coordinator {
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
	}, func() string { w.ids++; return fmt.Sprint(w.ids) })
}

// failOver replaces the coordinator and replays the committed log.
func (w *simulation) failOver() error {
	w.incarnation++
	w.uncommitted = nil
	w.coord.Abandon(kerr.NotCoordinator)
	w.coord = w.newCoordinator()
	for _, r := range w.log {
		if err := w.coord.Replay(coordination.NoProducer, r); err != nil {
			return err
		}
	}
	w.coord.OnLoaded(w.now)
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

func (w *simulation) after(ms int64, do func()) {
	w.eventSeq++
	heap.Push(&w.next, event{w.now + ms, w.eventSeq, do})
}

// run advances virtual time by ms milliseconds.
func (w *simulation) run(ms int64) {
	end := w.now + ms
	for {
		due, next := w.coord.NextDeadline(), end+1
		if len(w.next) > 0 {
			next = w.next[0].at
		}
		switch {
		case due != 0 && due <= min(next, end):
			w.now = max(w.now, due)
			w.coord.Expire(w.now)
		case next <= end:
			w.now = next
			heap.Pop(&w.next).(event).do()
		default:
			w.now = end
			return
		}
		w.scheduleCommit()
	}
}

// scheduleCommit commits the coordinator's pending writes after commitMS, unless a failover occurs
// first.
func (w *simulation) scheduleCommit() {
	writes, incarnation := w.coord.TakeWrites(), w.incarnation
	if len(writes) == 0 {
		return
	}
	w.uncommitted = append(w.uncommitted, writes...)
	w.after(commitMS, func() {
		if incarnation != w.incarnation {
			return
		}
		for _, one := range writes {
			w.log = append(w.log, one.Records...)
		}
		w.uncommitted = w.uncommitted[len(writes):]
		w.coord.Committed(w.now, len(writes))
	})
}

// driveMember runs a member's request loop until it leaves.
func (w *simulation) driveMember(m *rebalance.Member) {
	if w.departed[m] {
		return
	}
	w.dispatch(m.NextRequest(), func(r kmsg.Response) {
		w.after(networkDelayMS, func() {
			if !w.departed[m] {
				w.after(networkDelayMS+m.HandleResponse(time.UnixMilli(w.now), r).Milliseconds(),
					func() { w.driveMember(m) })
			}
		})
	})
}

// dispatch passes a request to the coordinator.
func (w *simulation) dispatch(r kmsg.Request, reply coordination.Reply) {
	client, requestContext := member.Client{ID: "storm", Host: "/127.0.0.1"}, w.requestContext
	switch r := r.(type) {
	case *kmsg.JoinGroupRequest:
		w.coord.Consumer.ClassicJoin(w.now, client, r, requestContext, reply)
	case *kmsg.SyncGroupRequest:
		w.coord.Consumer.ClassicSync(w.now, r, reply)
	case *kmsg.HeartbeatRequest:
		w.coord.Consumer.ClassicHeartbeat(w.now, r, requestContext, reply)
	case *kmsg.LeaveGroupRequest:
		w.coord.Consumer.ClassicLeave(w.now, r, reply)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		w.coord.Consumer.Heartbeat(w.now, client, r, requestContext(), reply)
	case *kmsg.ShareGroupHeartbeatRequest:
		w.coord.Share.Heartbeat(w.now, client, r, requestContext(), reply)
	case *kmsg.StreamsGroupHeartbeatRequest:
		w.coord.Streams.Heartbeat(w.now, client, r, streams.HeartbeatContext{RequestContext: requestContext()},
			func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { reply(r) })
	}
}

func (w *simulation) requestContext() member.RequestContext {
	return member.RequestContext{
		Version:             1,
		SessionTimeoutMS:    rebalance.SessionTimeout.Milliseconds(),
		HeartbeatIntervalMS: 5000,
		AuthorizedTopics:    func() []string { return []string{w.topic.Name} },
		Topics: func(name string) ([16]byte, int) {
			if name != w.topic.Name {
				return [16]byte{}, 0
			}
			return w.topic.ID, int(w.topic.Partitions)
		},
	}
}
