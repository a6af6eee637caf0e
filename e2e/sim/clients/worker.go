package clients

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The application of a world has a task for each partition of a topic.
const (
	application = "application"
	workTopic   = "work"
	tasks       = 6
)

// WorkPlan is what the application reads.
var WorkPlan = TopicPlan{Name: workTopic, Partitions: tasks, Apart: true}

// WorkSettings have who is gone noticed soon.
var WorkSettings = map[string]string{
	"group.streams.session.timeout.ms": strconv.Itoa(int(unheard.Milliseconds())), "group.streams.min.session.timeout.ms": "1000", "group.streams.initial.rebalance.delay.ms": "500",
	"group.streams.heartbeat.interval.ms": "1000", "group.streams.min.heartbeat.interval.ms": "500",
}

// unheard is after how long somebody else may have what a worker had that is not heard of.
const unheard = 6 * time.Second

// doing says who does a task, or did it last.
type doing struct {
	by    string
	heard world.Instant // when the last heartbeat was sent by which it had the task
	over  bool          // it has told that it does not any more
}

// worker is a member of the application's streams group (KIP-1071).
type worker struct {
	*Client
	id          string
	epoch       int32
	coordinator metadata.NodeID
	does        map[int32]bool
	full        bool // the next heartbeat says everything
}

// Worker does tasks of an application, gives up those that it is told to, and now and then leaves,
// or vanishes.
func Worker(c *Client) {
	for life := 0; !c.World.Stopping; life++ {
		w := &worker{Client: c, id: fmt.Sprintf("%s-%d", c.name, life), does: make(map[int32]bool)}
		for rounds := 10 + c.World.RandIntN(60); rounds > 0 && !c.World.Stopping; rounds-- {
			w.heartbeat()
			c.SleepUpTo(c.World.ThinkTime())
		}
		if w.epoch > 0 && c.World.OneIn(2) {
			w.epoch = -1
			clear(w.does)
			w.heartbeat()
		}
	}
}

// heartbeat tells the coordinator what the worker does, and takes what it is told.
func (k *worker) heartbeat() {
	if k.coordinator == 0 {
		m := member{Client: k.Client, group: application}
		if !m.findCoordinator() {
			return
		}
		k.coordinator = m.coordinator
	}
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, application, k.id, k.epoch
	if k.epoch == 0 {
		r.RebalanceTimeoutMillis, r.ProcessID = 600_000, &k.id
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{workTopic}}}}
	}
	if k.epoch <= 0 || k.full {
		for n := range k.World.taskOwners {
			if at := &k.World.taskOwners[n]; at.by == k.id && !k.does[int32(n)] {
				at.over = true
			}
		}
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = k.named(), []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	}
	k.full = true
	asked := k.World.Now
	resp, err := k.Request(k.coordinator, r)
	if err != nil {
		k.coordinator = 0
		return
	}
	a := resp.(*kmsg.StreamsGroupHeartbeatResponse)
	if a.ErrorCode == kerr.UnsupportedVersion.Code {
		k.upgradeFeatureLevel()
	}
	if a.ErrorCode != 0 {
		if k.coordinator = 0; !isRetriable(a.ErrorCode) {
			k.epoch = 0
			clear(k.does)
		}
		return
	}
	k.epoch, k.full = a.MemberEpoch, false
	k.told(asked, a)
}

func (k *worker) named() []kmsg.TaskIDs {
	all := []kmsg.TaskIDs{}
	for n := range int32(tasks) {
		if k.does[n] {
			all = append(all, kmsg.TaskIDs{SubtopologyID: "0", Partitions: []int32{n}})
		}
	}
	return all
}

// told takes the tasks that the worker is to do: nobody else does them who was heard of lately.
func (k *worker) told(asked world.Instant, a *kmsg.StreamsGroupHeartbeatResponse) {
	if a.ActiveTasks != nil {
		k.full = true
		clear(k.does)
		for _, t := range a.ActiveTasks {
			for _, n := range t.Partitions {
				k.does[n] = true
			}
		}
	}
	for n := range int32(tasks) {
		if !k.does[n] {
			continue
		}
		at := &k.World.taskOwners[n]
		if at.by != k.id && at.by != "" && !at.over && k.World.Now < at.heard.Plus(unheard) {
			k.World.ReportViolation(world.ExclusiveOwnership, "%s is to do task %d of the application, which %s does", k.id, n, at.by)
		}
		*at = doing{by: k.id, heard: asked}
	}
}

// Worked sees that each task is done by somebody, once everything is at rest.
func (w *Load) Worked() {
	if !w.TopicsCreated || !slices.ContainsFunc(w.plans, func(t TopicPlan) bool { return t.Name == workTopic }) {
		return
	}
	done := 0
	w.After(time.Millisecond, func() {
		w.Spawn("last", func(c *Client) {
			k := &worker{Client: c, id: c.name, does: make(map[int32]bool)}
			for ; done < tasks; done = len(k.does) {
				k.heartbeat()
				c.SleepUpTo(time.Second)
			}
		})
	})
	for deadline := w.Now.Plus(ConvergenceTimeout); done < tasks && !w.Stopped && w.Now < deadline; {
		w.Run(w.Now.Plus(time.Second))
	}
	if done < tasks {
		w.ReportViolation(world.Converges, "the last worker of the application does %d of %d tasks %s after everything is healed", done, tasks, ConvergenceTimeout)
	}
}
