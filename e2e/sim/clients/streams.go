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
		s := &streamsMember{Client: c, id: fmt.Sprintf("%s-%d", c.name, incarnation), activeTasks: make(map[int32]bool)}
		for rounds := 10 + c.World.RandIntN(60); rounds > 0 && !c.World.Stopping; rounds-- {
			s.heartbeat()
			c.SleepUpTo(c.World.ThinkTime())
		}

		if s.epoch > 0 && c.World.OneIn(2) {
			s.epoch = -1
			clear(s.activeTasks)
			s.heartbeat()
		}
	}
}

// heartbeat reports the active tasks and applies the response.
func (s *streamsMember) heartbeat() {
	if s.coordinator == 0 {
		m := member{Client: s.Client, group: streamsGroup}
		if !m.findCoordinator() {
			return
		}
		s.coordinator = m.coordinator
	}

	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Version = 1
	r.Group = streamsGroup
	r.MemberID = s.id
	r.MemberEpoch = s.epoch
	if s.epoch == 0 {
		r.RebalanceTimeoutMillis = 600_000
		r.ProcessID = &s.id
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{workTopic}},
			},
		}
	}

	if s.epoch <= 0 || s.sendFullState {
		for n := range s.World.taskOwners {
			if owner := &s.World.taskOwners[n]; owner.memberID == s.id && !s.activeTasks[int32(n)] {
				owner.revoked = true
			}
		}
		r.ActiveTasks = s.activeTaskIDs()
		r.StandbyTasks = []kmsg.TaskIDs{}
		r.WarmupTasks = []kmsg.TaskIDs{}
	}

	s.sendFullState = true
	sentAt := s.World.Now
	resp, err := s.Request(s.coordinator, r)
	if err != nil {
		s.coordinator = 0
		return
	}

	result := resp.(*kmsg.StreamsGroupHeartbeatResponse)
	if result.ErrorCode != 0 {
		s.coordinator = 0
		if !isRetriable(result.ErrorCode) {
			s.epoch = 0
			clear(s.activeTasks)
		}
		return
	}

	s.epoch = result.MemberEpoch
	s.sendFullState = false
	s.applyAssignment(sentAt, result)
}

func (s *streamsMember) activeTaskIDs() []kmsg.TaskIDs {
	all := []kmsg.TaskIDs{}
	for n := range int32(taskCount) {
		if s.activeTasks[n] {
			all = append(all, kmsg.TaskIDs{SubtopologyID: "0", Partitions: []int32{n}})
		}
	}
	return all
}

// applyAssignment updates the active tasks and verifies that no other live member owns them.
func (s *streamsMember) applyAssignment(sentAt world.Instant, a *kmsg.StreamsGroupHeartbeatResponse) {
	if a.ActiveTasks != nil {
		s.sendFullState = true
		clear(s.activeTasks)
		for _, t := range a.ActiveTasks {
			for _, n := range t.Partitions {
				s.activeTasks[n] = true
			}
		}
	}

	for n := range int32(taskCount) {
		if !s.activeTasks[n] {
			continue
		}
		owner := &s.World.taskOwners[n]
		ownedByOther := owner.memberID != s.id && owner.memberID != "" && !owner.revoked
		sessionIsLive := s.World.Now < owner.lastHeartbeat.Plus(streamsSessionTimeout)
		if ownedByOther && sessionIsLive {
			s.World.ReportViolation(world.ExclusiveOwnership, "%s was assigned streams task %d, which %s still owns",
				s.id, n, owner.memberID)
		}
		*owner = taskOwner{memberID: s.id, lastHeartbeat: sentAt}
	}
}

// CheckStreamsGroup verifies that a final, sole member is assigned all tasks.
func (ld *Load) CheckStreamsGroup() {
	if !ld.TopicsCreated || !slices.ContainsFunc(ld.plans, func(t TopicPlan) bool { return t.Name == workTopic }) {
		return
	}

	assigned := 0
	ld.After(time.Millisecond, func() {
		ld.Spawn("last", func(c *Client) {
			k := &streamsMember{Client: c, id: c.name, activeTasks: make(map[int32]bool)}
			for ; assigned < taskCount; assigned = len(k.activeTasks) {
				k.heartbeat()
				c.SleepUpTo(time.Second)
			}
		})
	})

	for deadline := ld.Now.Plus(ConvergenceTimeout); assigned < taskCount && !ld.Stopped && ld.Now < deadline; {
		ld.Run(ld.Now.Plus(time.Second))
	}
	if assigned < taskCount {
		ld.ReportViolation(world.Converges, "final streams member has %d of %d tasks %s after faults were healed",
			assigned, taskCount, ConvergenceTimeout)
	}
}
