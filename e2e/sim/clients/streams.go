package clients

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The streams application has one task per input partition.
const (
	streamsGroup = "application"
	workTopic    = "work"
	taskCount    = 6
)

// StreamsPlan is the application's input topic.
var StreamsPlan = TopicPlan{Name: workTopic, Partitions: taskCount, Dedicated: true}

// StreamsSettings shortens streams member failure detection.
var StreamsSettings = map[string]string{
	"group.streams.session.timeout.ms":     strconv.Itoa(int(streamsSessionTimeout.Milliseconds())),
	"group.streams.min.session.timeout.ms": "1000", "group.streams.initial.rebalance.delay.ms": "500",
	"group.streams.heartbeat.interval.ms": "1000", "group.streams.min.heartbeat.interval.ms": "500",
}

// streamsSessionTimeout is the time without heartbeats after which tasks may be reassigned.
const streamsSessionTimeout = 6 * time.Second

// taskOwner is the current or last owner of a task.
type taskOwner struct {
	memberID      string
	lastHeartbeat world.Instant // send time of the last heartbeat that confirmed ownership
	revoked       bool          // the member reported releasing the task
}

// streamsMember is a member of a streams group (KIP-1071).
type streamsMember struct {
	*Client
	id            string
	epoch         int32
	coordinator   metadata.NodeID
	activeTasks   map[int32]bool
	sendFullState bool // the next heartbeat includes all task lists
}

// RunStreamsMember follows task assignments, and periodically leaves or crashes.
func RunStreamsMember(c *Client) {
	for incarnation := 0; !c.World.Stopping; incarnation++ {
		w := &streamsMember{Client: c, id: fmt.Sprintf("%s-%d", c.name, incarnation), activeTasks: make(map[int32]bool)}
		for rounds := 10 + c.World.RandIntN(60); rounds > 0 && !c.World.Stopping; rounds-- {
			w.heartbeat()
			c.SleepUpTo(c.World.ThinkTime())
		}
		if w.epoch > 0 && c.World.OneIn(2) {
			w.epoch = -1
			clear(w.activeTasks)
			w.heartbeat()
		}
	}
}

// heartbeat reports the active tasks and applies the response.
func (k *streamsMember) heartbeat() {
	if k.coordinator == 0 {
		m := member{Client: k.Client, group: streamsGroup}
		if !m.findCoordinator() {
			return
		}
		k.coordinator = m.coordinator
	}
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, streamsGroup, k.id, k.epoch
	if k.epoch == 0 {
		r.RebalanceTimeoutMillis, r.ProcessID = 600_000, &k.id
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{workTopic}},
			},
		}
	}
	if k.epoch <= 0 || k.sendFullState {
		for n := range k.World.taskOwners {
			if owner := &k.World.taskOwners[n]; owner.memberID == k.id && !k.activeTasks[int32(n)] {
				owner.revoked = true
			}
		}
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = k.activeTaskIDs(), []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	}
	k.sendFullState = true
	sentAt := k.World.Now
	resp, err := k.Request(k.coordinator, r)
	if err != nil {
		k.coordinator = 0
		return
	}
	a := resp.(*kmsg.StreamsGroupHeartbeatResponse)
	if a.ErrorCode != 0 {
		if k.coordinator = 0; !isRetriable(a.ErrorCode) {
			k.epoch = 0
			clear(k.activeTasks)
		}
		return
	}
	k.epoch, k.sendFullState = a.MemberEpoch, false
	k.applyAssignment(sentAt, a)
}

func (k *streamsMember) activeTaskIDs() []kmsg.TaskIDs {
	all := []kmsg.TaskIDs{}
	for n := range int32(taskCount) {
		if k.activeTasks[n] {
			all = append(all, kmsg.TaskIDs{SubtopologyID: "0", Partitions: []int32{n}})
		}
	}
	return all
}

// applyAssignment updates the active tasks and verifies that no other live member owns them.
func (k *streamsMember) applyAssignment(sentAt world.Instant, a *kmsg.StreamsGroupHeartbeatResponse) {
	if a.ActiveTasks != nil {
		k.sendFullState = true
		clear(k.activeTasks)
		for _, t := range a.ActiveTasks {
			for _, n := range t.Partitions {
				k.activeTasks[n] = true
			}
		}
	}
	for n := range int32(taskCount) {
		if !k.activeTasks[n] {
			continue
		}
		owner := &k.World.taskOwners[n]
		if owner.memberID != k.id && owner.memberID != "" && !owner.revoked &&
			k.World.Now < owner.lastHeartbeat.Plus(streamsSessionTimeout) {
			k.World.ReportViolation(world.ExclusiveOwnership, "%s was assigned streams task %d, which %s still owns",
				k.id, n, owner.memberID)
		}
		*owner = taskOwner{memberID: k.id, lastHeartbeat: sentAt}
	}
}

// CheckStreamsGroup verifies that a final, sole member is assigned all tasks.
func (w *Load) CheckStreamsGroup() {
	if !w.TopicsCreated || !slices.ContainsFunc(w.plans, func(t TopicPlan) bool { return t.Name == workTopic }) {
		return
	}
	done := 0
	w.After(time.Millisecond, func() {
		w.Spawn("last", func(c *Client) {
			k := &streamsMember{Client: c, id: c.name, activeTasks: make(map[int32]bool)}
			for ; done < taskCount; done = len(k.activeTasks) {
				k.heartbeat()
				c.SleepUpTo(time.Second)
			}
		})
	})
	for deadline := w.Now.Plus(ConvergenceTimeout); done < taskCount && !w.Stopped && w.Now < deadline; {
		w.Run(w.Now.Plus(time.Second))
	}
	if done < taskCount {
		w.ReportViolation(world.Converges, "final streams member has %d of %d tasks %s after faults were healed",
			done, taskCount, ConvergenceTimeout)
	}
}
