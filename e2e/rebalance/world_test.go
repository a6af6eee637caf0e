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

// Times of a world, in ms.
const (
	wayMS    = 1 // between a member and its coordinator
	commitMS = 5
)

// world is the coordinator of some groups, with its log, and their members.
type world struct {
	topic rebalance.Topic
	now   int64
	next  events
	made  int // events
	core  *group.Coordinator
	lives int // of the coordinator
	ids   int
	log   []coordination.Record
	open  []*coordination.Write // not committed
	gone  map[*rebalance.Member]bool
}

func newWorld(t rebalance.Topic) *world {
	w := &world{topic: t, now: 1_000_000, gone: make(map[*rebalance.Member]bool)}
	w.core = w.coordinator()
	return w
}

// coordinator makes one with the defaults of a node.
func (w *world) coordinator() *group.Coordinator {
	session := func(string) int64 { return rebalance.Session.Milliseconds() }
	return group.New(group.Config{
		Classic:  classic.Config{InitialRebalanceDelayMS: 3000, MinSessionTimeoutMS: 6000, MaxSessionTimeoutMS: 1_800_000, MaxSize: 1 << 30},
		Consumer: consumer.Config{SessionTimeoutMS: session, MaxSize: 1 << 30, Assignors: assignor.Names, AssignmentInterval: member.FixedInterval(1000)},
		Share:    share.Config{SessionTimeoutMS: session, MaxSize: 1 << 30, AssignmentInterval: member.FixedInterval(1000)},
		Streams:  streams.Config{SessionTimeoutMS: session, MaxSize: 1 << 30, InitialDelay: member.FixedInterval(3000), AssignmentInterval: member.FixedInterval(1000)},
	}, func() string { w.ids++; return fmt.Sprint(w.ids) })
}

// change has another coordinator take over, which knows what is committed.
func (w *world) change() error {
	w.lives++
	w.open = nil
	w.core.Abandon(kerr.NotCoordinator)
	w.core = w.coordinator()
	for _, r := range w.log {
		if err := w.core.Replay(coordination.NoProducer, r); err != nil {
			return err
		}
	}
	w.core.OnLoaded(w.now)
	return nil
}

// event is something that happens at a time; of those of one time the first that was made is first.
type event struct {
	at   int64
	made int
	do   func()
}

type events []event

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].made < e[j].made
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

func (w *world) after(ms int64, do func()) {
	w.made++
	heap.Push(&w.next, event{w.now + ms, w.made, do})
}

// run lets so much time pass.
func (w *world) run(ms int64) {
	end := w.now + ms
	for {
		due, next := w.core.NextDeadline(), end+1
		if len(w.next) > 0 {
			next = w.next[0].at
		}
		switch {
		case due != 0 && due <= min(next, end):
			w.now = max(w.now, due)
			w.core.Expire(w.now)
		case next <= end:
			w.now = next
			heap.Pop(&w.next).(event).do()
		default:
			w.now = end
			return
		}
		w.write()
	}
}

// write has the log take what the coordinator wrote, a little later.
func (w *world) write() {
	writes, life := w.core.TakeWrites(), w.lives
	if len(writes) == 0 {
		return
	}
	w.open = append(w.open, writes...)
	w.after(commitMS, func() {
		if life != w.lives {
			return
		}
		for _, one := range writes {
			w.log = append(w.log, one.Records...)
		}
		w.open = w.open[len(writes):]
		w.core.Committed(w.now, len(writes))
	})
}

// live has a member ask, and go on by what it is answered, until it is gone.
func (w *world) live(m *rebalance.Member) {
	if w.gone[m] {
		return
	}
	w.ask(m.Ask(), func(r kmsg.Response) {
		w.after(wayMS, func() {
			if !w.gone[m] {
				w.after(wayMS+m.Told(time.UnixMilli(w.now), r).Milliseconds(), func() { w.live(m) })
			}
		})
	})
}

// ask has the coordinator take a request.
func (w *world) ask(r kmsg.Request, reply coordination.Reply) {
	who, around := member.Client{ID: "storm", Host: "/127.0.0.1"}, w.around
	switch r := r.(type) {
	case *kmsg.JoinGroupRequest:
		w.core.Consumer.ClassicJoin(w.now, who, r, around, reply)
	case *kmsg.SyncGroupRequest:
		w.core.Consumer.ClassicSync(w.now, r, reply)
	case *kmsg.HeartbeatRequest:
		w.core.Consumer.ClassicHeartbeat(w.now, r, around, reply)
	case *kmsg.LeaveGroupRequest:
		w.core.Consumer.ClassicLeave(w.now, r, reply)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		w.core.Consumer.Heartbeat(w.now, who, r, around(), reply)
	case *kmsg.ShareGroupHeartbeatRequest:
		w.core.Share.Heartbeat(w.now, who, r, around(), reply)
	case *kmsg.StreamsGroupHeartbeatRequest:
		w.core.Streams.Heartbeat(w.now, who, r, streams.HeartbeatContext{RequestContext: around()}, func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { reply(r) })
	}
}

func (w *world) around() member.RequestContext {
	return member.RequestContext{
		Version: 1, SessionTimeoutMS: rebalance.Session.Milliseconds(), HeartbeatIntervalMS: 5000, AuthorizedTopics: func() []string { return []string{w.topic.Name} },
		Topics: func(name string) ([16]byte, int) {
			if name != w.topic.Name {
				return [16]byte{}, 0
			}
			return w.topic.ID, int(w.topic.Partitions)
		},
	}
}
