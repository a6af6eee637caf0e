package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// TestStreamsGroupInvariants runs random joins, crashes, lost responses, departures, topic changes
// and coordinator failovers. It checks that:
//   - an active task has a single owner until that member revokes it, leaves or is removed, and no
//     process holds a task twice;
//   - a member cannot commit for a task that it has not owned since its epoch;
//   - warm-up tasks respect the limit and go only to members that report offsets;
//   - replaying the log always reproduces the live state;
//   - the group converges to a complete, balanced assignment with all standbys.
func TestStreamsGroupInvariants(t *testing.T) {
	proptest.Check(t, longtest.Size(10, 100), func(t *rapid.T) {
		w := &streamsModel{t: t, script: newScript(), standbys: rapid.IntRange(0, 2).Draw(t, "standbys")}
		w.warmups = streams.WarmupConfig{MaxTasks: rapid.IntRange(0, 2).Draw(t, "warm-ups"), AcceptableLag: 10}
		reporters := rapid.IntRange(0, 4).Draw(t, "reporters")
		w.config.Streams.AssignmentInterval = member.FixedInterval(rapid.SampledFrom([]int64{0, 1000}).Draw(t,
			"interval"))
		w.config.Offsets.MaxWriteBytes = rapid.SampledFrom([]int{0, 2000}).Draw(t, "write")
		w.config.Streams.InitialDelay = member.FixedInterval(rapid.SampledFrom([]int64{0, 3000}).Draw(t, "delay"))
		w.config.Offsets.InitialEpoch = rapid.Int32Range(0, 1).Draw(t, "initial epoch")
		w.coordinator = New(w.config, w.newID)
		w.partitionCounts["in"], w.partitionCounts["between"], w.partitionCounts["state"] =
			rapid.IntRange(0, 4).Draw(t, "partitions"), 0, 0
		for i := range 4 {
			w.clients = append(w.clients, &streamsClient{
				name:           fmt.Sprint("r", i),
				process:        fmt.Sprint("p", i/rapid.IntRange(1, 2).Draw(t, "threads")),
				static:         i%2 == 1,
				reportsOffsets: i < reporters,
				restored:       make(map[int32]int64),
			})
		}
		drawClient := func(t *rapid.T) *streamsClient { return rapid.SampledFrom(w.clients).Draw(t, "client") }
		t.Repeat(map[string]func(*rapid.T){
			"heartbeat": func(t *rapid.T) { w.sendHeartbeat(drawClient(t), false) },
			"more":      func(t *rapid.T) { w.sendHeartbeat(drawClient(t), false) },
			"lost":      func(t *rapid.T) { w.sendHeartbeat(drawClient(t), true) },
			"restore":   func(t *rapid.T) { drawClient(t).restore(50) },
			"leave":     func(t *rapid.T) { w.leave(drawClient(t)) },
			"die":       func(t *rapid.T) { drawClient(t).crash() },
			"commit":    func(t *rapid.T) { w.commit(drawClient(t)) },
			"delete": func(t *rapid.T) {
				w.partitionCounts[rapid.SampledFrom([]string{"in", "between", "state"}).Draw(t, "topic")] = 0
				w.version++
			},
			"create": func(*rapid.T) {
				if w.partitionCounts["in"] == 0 {
					w.partitionCounts["in"], w.partitionCounts["between"], w.partitionCounts["state"] = 3, 0, 0
					w.version++
				}
			},
			"wait": func(t *rapid.T) {
				w.advanceTime(rapid.Int64Range(1, 20_000).Draw(t, "ms"))
				w.flushWrites()
			},
			"set": func(t *rapid.T) {
				ms := rapid.Int64Range(-9000, 9000).Draw(t, "ms")
				w.now += ms
				w.coordinator.ShiftDeadlines(ms)
			},
			"hold":      func(*rapid.T) { w.holdWrites = true },
			"write":     func(*rapid.T) { w.flush() },
			"read-only": func(t *rapid.T) { w.coordinator.SetReadOnly(rapid.Bool().Draw(t, "read-only")) },
			"fail": func(*rapid.T) {
				w.finishWrites(protocol.Errorf(kerr.RequestTimedOut, "injected failure"))
				w.flushWrites()
			},
			"move": func(t *rapid.T) { // fail over after a prefix of the pending writes commits
				w.commitWrites(rapid.IntRange(0, len(w.pendingWrites)).Draw(t, "written"))
				w.restart()
			},
			"": func(*rapid.T) { w.check() },
		})
		w.coordinator.SetReadOnly(false)
		w.flush()
		w.checkConvergence()
	})
}

// countTopology returns a topology that repartitions its input and then aggregates it.
func countTopology() *topology.Topology {
	return &topology.Topology{Subtopologies: []topology.Subtopology{
		{
			SubtopologyID:           "1",
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "between"}},
			StateChangelogTopics:    []kmsg.TopicInfo{{Topic: "state"}},
		},
		{SubtopologyID: "0", SourceTopics: []string{"in"}, RepartitionSinkTopics: []string{"between"}},
	}}
}

// modelTask is a task and the role in which a client holds it.
type modelTask struct {
	role, subtopology string
	index             int32
}

// modelTasks is the set of tasks held by a client.
type modelTasks map[modelTask]bool

func tasksFromResponse(o *kmsg.StreamsGroupHeartbeatResponse) modelTasks {
	all := modelTasks{}
	for role, ids := range map[string][]kmsg.TaskIDs{
		"active": o.ActiveTasks, "standby": o.StandbyTasks, "warm-up": o.WarmupTasks,
	} {
		for _, t := range ids {
			for _, index := range t.Partitions {
				all[modelTask{role, t.SubtopologyID, index}] = true
			}
		}
	}
	return all
}

// taskIDs returns the tasks of role in heartbeat format.
func (m modelTasks) taskIDs(role string) []kmsg.TaskIDs {
	out := []kmsg.TaskIDs{}
	for t := range m {
		if t.role == role {
			out = append(out, kmsg.TaskIDs{SubtopologyID: t.subtopology, Partitions: []int32{t.index}})
		}
	}
	return out
}

func (m modelTasks) count(role string) (n int) {
	for t := range m {
		if t.role == role {
			n++
		}
	}
	return n
}

// firstActive returns the lowest active task, or nil.
func (m modelTasks) firstActive() (first *modelTask) {
	for t := range m {
		if t.role == "active" && (first == nil || t.subtopology < first.subtopology ||
			t.subtopology == first.subtopology && t.index < first.index) {
			first = &t
		}
	}
	return first
}

// streamsClient models the client-side state of a streams member.
type streamsClient struct {
	name, process   string
	static          bool
	incarnation     int // used to generate member IDs
	id              string
	epoch           int32
	owned           modelTasks
	sendFullRequest bool // the next heartbeat includes all fields
	requestSeq      int  // only the response to the latest heartbeat is processed

	reportsOffsets  bool
	omitsEndOffsets bool            // as with an empty changelog
	restored        map[int32]int64 // restored offset of each stateful task
}

// changelogEnd is the end offset of every changelog.
const changelogEnd = 100

// restore advances each of the client's stateful tasks by n offsets.
func (c *streamsClient) restore(n int64) {
	for t := range c.owned {
		if t.subtopology == "1" {
			c.restored[t.index] = min(changelogEnd, c.restored[t.index]+n)
		}
	}
}

// taskOffsets builds a report as Kafka's client does: offsets for all local state except running
// tasks, and end offsets for the tasks being restored.
func (c *streamsClient) taskOffsets() (offsets, ends []kmsg.TaskOffset) {
	offsets, ends = []kmsg.TaskOffset{}, []kmsg.TaskOffset{}
	for _, index := range slices.Sorted(maps.Keys(c.restored)) {
		active := c.owned[modelTask{"active", "1", index}]
		if active && c.restored[index] == changelogEnd {
			continue
		}
		offsets = append(offsets, kmsg.TaskOffset{SubtopologyID: "1", Partition: index, Offset: c.restored[index]})
		if active || c.owned[modelTask{"standby", "1", index}] || c.owned[modelTask{"warm-up", "1", index}] {
			ends = append(ends, kmsg.TaskOffset{SubtopologyID: "1", Partition: index, Offset: changelogEnd})
		}
	}
	return offsets, ends
}

// GoString formats the client for failure reports.
func (c *streamsClient) GoString() string {
	return fmt.Sprintf("%s at %d with %v", c.id, c.epoch, c.owned)
}

// crash discards the client's membership state.
func (c *streamsClient) crash() { c.id, c.epoch, c.owned = "", 0, modelTasks{} }

type streamsModel struct {
	*script
	t interface {
		Fatal(...any)
		Fatalf(string, ...any)
	}
	clients            []*streamsClient
	standbys           int
	warmups            streams.WarmupConfig
	previousMaxWarmups int // earlier limit, whose warm-up tasks may still exist
}

func (s *streamsModel) flush() {
	s.holdWrites = false
	s.finishWrites(nil)
	s.flushWrites()
}

func (s *streamsModel) heartbeatContext() streams.HeartbeatContext {
	return streams.HeartbeatContext{RequestContext: s.requestContext(), Standbys: s.standbys, Warmups: s.warmups}
}

// sendHeartbeat sends a heartbeat for r and creates any missing topics. After a lost response, the
// next heartbeat includes all fields.
func (s *streamsModel) sendHeartbeat(r *streamsClient, dropResponse bool) {
	q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	q.Version, q.Group = 1, "g"
	if r.id == "" {
		r.incarnation++
		r.id, r.epoch, r.owned = fmt.Sprint(r.name, "-", r.incarnation), 0, modelTasks{}
	}
	q.MemberID, q.MemberEpoch = r.id, r.epoch
	if r.static {
		q.InstanceID = &r.name
	}
	if r.epoch == 0 {
		q.Topology = countTopology()
	}
	if r.epoch == 0 {
		q.RebalanceTimeoutMillis, q.ProcessID = 10_000, &r.process
	}
	if r.sendFullRequest || r.epoch == 0 {
		q.ActiveTasks, q.StandbyTasks, q.WarmupTasks =
			r.owned.taskIDs("active"), r.owned.taskIDs("standby"), r.owned.taskIDs("warm-up")
	}
	if r.reportsOffsets {
		q.TaskOffsets, q.TaskEndOffsets = r.taskOffsets()
	}
	if r.omitsEndOffsets {
		q.TaskEndOffsets = nil
	}
	r.requestSeq++
	id, seq := r.id, r.requestSeq
	r.sendFullRequest = true
	s.coordinator.Streams.Heartbeat(s.now, member.Client{ID: r.name, Host: "/host"}, q, s.heartbeatContext(),
		func(o *kmsg.StreamsGroupHeartbeatResponse, missing []kmsg.TopicInfo) {
			for _, t := range missing {
				if s.partitionCounts[t.Topic] == 0 {
					s.partitionCounts[t.Topic] = int(t.NumPartitions)
					s.version++
				}
			}
			if !dropResponse && r.id == id && r.requestSeq == seq {
				s.handleResponse(r, o)
			}
		})
	s.flushWrites()
}

// handleResponse applies a heartbeat response to r and checks the assignment.
func (s *streamsModel) handleResponse(r *streamsClient, o *kmsg.StreamsGroupHeartbeatResponse) {
	switch kerr.ErrorForCode(o.ErrorCode) {
	case nil:
		r.sendFullRequest = false
	case kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.GroupIDNotFound:
		r.crash()
		return
	case kerr.FencedMemberEpoch:
		r.epoch, r.owned = 0, modelTasks{} // rejoin with the same ID
		return
	default:
		return // retry later
	}
	r.epoch = o.MemberEpoch
	if o.ActiveTasks == nil {
		return
	}
	r.sendFullRequest = true
	r.owned = tasksFromResponse(o)
	warm := r.owned.count("warm-up")
	if warm > 0 && !r.reportsOffsets {
		s.t.Fatalf("%s received a warm-up task but does not report offsets", r.id)
	}
	for _, other := range s.clients {
		if other == r || !s.isMember(other) {
			continue
		}
		if warm += other.owned.count("warm-up"); warm > max(s.warmups.MaxTasks, s.previousMaxWarmups) {
			s.t.Fatalf("found at least %d warm-up tasks, which exceeds the limit", warm)
		}
		for t := range r.owned {
			if t.role == "active" && other.owned[t] {
				s.t.Fatalf("%s was assigned %v, which is still active on %s", r.id, t, other.id)
			}
		}
	}
}

func (s *streamsModel) isMember(r *streamsClient) bool {
	return slices.ContainsFunc(s.coordinator.Streams.Describe("g").Members,
		func(m kmsg.StreamsGroupDescribeResponseGroupMember) bool {
			return m.MemberID == r.id && m.MemberEpoch != member.StaticLeaveEpoch
		})
}

func (s *streamsModel) leave(r *streamsClient) {
	if r.id == "" {
		return
	}
	q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch = 1, "g", r.id, member.LeaveEpoch
	if r.static {
		q.InstanceID, q.MemberEpoch = &r.name, member.StaticLeaveEpoch
	}
	s.coordinator.Streams.Heartbeat(s.now, member.Client{ID: r.name, Host: "/host"}, q, s.heartbeatContext(),
		func(*kmsg.StreamsGroupHeartbeatResponse, []kmsg.TopicInfo) {})
	r.crash()
	s.flushWrites()
}

// commit commits an offset for r and checks that it is accepted only from the task's owner.
func (s *streamsModel) commit(r *streamsClient) {
	active := r.owned.firstActive()
	if r.id == "" || active == nil || s.coordinator.Membership("g") == nil {
		return
	}
	name := map[string]string{"0": "in", "1": "between"}[active.subtopology]
	id, own, empty := r.id, s.isOwnedBy(fmt.Sprintf("{%s %d}", active.subtopology, active.index), r.id),
		s.coordinator.Membership("g").IsEmpty()
	s.coordinator.Commit(s.now, newCommitRequest(r.id, r.epoch, name, active.index, 1), s.lookupTopic,
		func(resp kmsg.Response) {
			if resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0 && !own && !empty {
				s.t.Fatalf("%s committed an offset for %v without owning it", id, active)
			}
		})
	s.flushWrites()
}

func (s *streamsModel) check() {
	s.coordinator.NextDeadline()
	if err := s.checkReplay(); err != nil {
		s.t.Fatal(err)
	}
}

// checkConvergence sends rounds of heartbeats and checks that the assignment is complete and
// balanced.
func (s *streamsModel) checkConvergence() {
	if s.partitionCounts["in"] == 0 {
		s.partitionCounts["in"], s.partitionCounts["between"], s.partitionCounts["state"] = 3, 0, 0
		s.version++
	}
	for _, name := range []string{"between", "state"} {
		if s.partitionCounts[name] != s.partitionCounts["in"] {
			s.partitionCounts[name] = 0 // as an operator would after recreating the source
			s.version++
		}
	}
	s.advanceTime(100_000) // expire crashed members
	s.flushWrites()
	rounds := 20
	if slices.ContainsFunc(s.clients, func(r *streamsClient) bool { return r.reportsOffsets }) {
		rounds = 60 // warm-ups slow convergence without pausing tasks
	}
	for range rounds {
		for _, r := range s.clients {
			r.restore(changelogEnd)
			r.sendFullRequest = true
			s.sendHeartbeat(r, false)
		}
		s.advanceTime(1500)
		s.flushWrites()
		s.check()
	}
	processes, total, copies, done := make(map[string]bool), 2*s.partitionCounts["in"], 0, 0
	d := s.coordinator.Streams.Describe("g")
	for _, r := range s.clients {
		processes[r.process] = true
		copies += r.owned.count("standby")
		done += r.owned.count("active")
		if r.owned.count("warm-up") > 0 {
			s.t.Fatalf("%s still has a warm-up task: %+v", r.id, d)
		}
		if n := r.owned.count("active"); n < total/len(s.clients) || n > total/len(s.clients)+1 {
			s.t.Fatalf("unbalanced assignment: %s runs %d of %d tasks: %+v", r.id, n, total, d)
		}
	}
	if d.State != member.StableState || done != total ||
		copies != s.partitionCounts["in"]*min(s.standbys, len(processes)-1) {
		s.t.Fatalf("group with %d tasks and %d standbys did not converge: %+v", total, copies, d)
	}
}

// After a full application restart, tasks return to the members with their local state.
func TestStreamsTasksReturnToLocalState(t *testing.T) {
	s := newScript()
	s.config.Streams.InitialDelay = member.FixedInterval(3000)
	s.coordinator = New(s.config, s.newID)
	s.partitionCounts["in"], s.partitionCounts["between"], s.partitionCounts["state"] = 4, 4, 4
	heartbeat := func(id string, epoch int32, localState ...int32) *kmsg.StreamsGroupHeartbeatResponse {
		q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		q.Group, q.MemberID, q.MemberEpoch, q.RebalanceTimeoutMillis, q.ProcessID = "g", id, epoch, 1000, &id
		if epoch == 0 {
			q.Topology, q.ActiveTasks, q.StandbyTasks, q.WarmupTasks =
				countTopology(), []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		}
		for _, p := range localState {
			q.TaskOffsets = append(q.TaskOffsets, kmsg.TaskOffset{SubtopologyID: "1", Partition: p, Offset: 7},
				kmsg.TaskOffset{SubtopologyID: "2", Partition: p})
		}
		var out *kmsg.StreamsGroupHeartbeatResponse
		s.coordinator.Streams.Heartbeat(s.now, member.Client{ID: id, Host: "/host"}, q,
			streams.HeartbeatContext{RequestContext: s.requestContext()},
			func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { out = r })
		s.flushWrites()
		return out
	}
	first := heartbeat("a", 0, 1, 3)
	if len(first.ActiveTasks) != 0 || len(first.Status) != 1 ||
		first.Status[0].StatusCode != int8(topology.AssignmentDelayed) || first.MemberEpoch < 1 {
		t.Fatalf("got first response %+v, want a delayed assignment", first)
	}
	b := heartbeat("b", 0, 0, 2)
	s.advanceTime(3000)
	a := heartbeat("a", first.MemberEpoch)
	b = heartbeat("b", b.MemberEpoch)
	if got := fmt.Sprint(a.ActiveTasks, b.ActiveTasks); !strings.Contains(got, "{1 [1 3]") ||
		!strings.Contains(got, "{1 [0 2]") {
		t.Errorf("got tasks %s, want them assigned to their local state", got)
	}
	heartbeat("a", member.LeaveEpoch)
	heartbeat("b", member.LeaveEpoch)
	join := kmsg.NewPtrJoinGroupRequest()
	join.Version, join.Group, join.SessionTimeoutMillis, join.ProtocolType = 3, "g", 10_000, "consumer"
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "stream"}}
	var joined *kmsg.JoinGroupResponse
	s.coordinator.Consumer.ClassicJoin(s.now, member.Client{}, join, s.requestContext, func(r kmsg.Response) {
		joined = r.(*kmsg.JoinGroupResponse)
	})
	if s.flushWrites(); joined == nil || joined.ErrorCode != 0 {
		t.Errorf("classic join to an empty streams group failed: %+v", joined)
	}
}

// A second instance warms up its tasks one at a time and takes over each when caught up. Processing
// continues throughout, including across failover.
func TestStreamsTasksMigrateAfterWarmup(t *testing.T) {
	w := &streamsModel{t: t, script: newScript(), warmups: streams.WarmupConfig{MaxTasks: 1, AcceptableLag: 10}}
	w.partitionCounts["in"], w.partitionCounts["between"], w.partitionCounts["state"] = 4, 4, 4
	one := &streamsClient{name: "one", process: "one", reportsOffsets: true, restored: make(map[int32]int64)}
	two := &streamsClient{name: "two", process: "two", reportsOffsets: true, restored: make(map[int32]int64)}
	w.clients = []*streamsClient{one, two}
	round := func(clients ...*streamsClient) {
		for _, r := range clients {
			w.sendHeartbeat(r, false)
		}
		w.advanceTime(1500)
		w.check()
	}
	for range 5 {
		round(one)
		one.restore(changelogEnd)
	}
	for n := range 80 {
		before := maps.Clone(two.owned)
		if round(two, one); n%2 == 1 {
			two.restore(changelogEnd / 2)
		}
		want := 7
		if n < 2 {
			want = 6 // two stateless tasks move together, which takes two rounds
		}
		if done := one.owned.count("active") + two.owned.count("active"); done < want {
			t.Fatalf("round %d: %d of 8 tasks active, want at least %d: %#v, %#v", n, done, want, one, two)
		}
		for j := range two.owned {
			if j.role == "active" && j.subtopology == "1" && !before[j] &&
				(two.restored[j.index] < changelogEnd-10 || !before[modelTask{"warm-up", j.subtopology, j.index}]) {
				t.Errorf("round %d: task %v migrated before its warm-up finished, at offset %d",
					n, j, two.restored[j.index])
			}
		}
		if n == 20 {
			w.restart()
		}
	}
	if one.owned.count("active") != 4 || two.owned.count("active") != 4 || two.owned.count("warm-up") != 0 {
		t.Errorf("got %#v and %#v, want 4 active tasks each and no warm-ups", one, two)
	}
}

// Disabling warm-ups migrates tasks immediately, including tasks that are already warming up.
func TestStreamsTasksMigrateImmediatelyWithoutWarmups(t *testing.T) {
	w := &streamsModel{t: t, script: newScript(), warmups: streams.WarmupConfig{MaxTasks: 2, AcceptableLag: 10}}
	w.partitionCounts["in"], w.partitionCounts["between"], w.partitionCounts["state"] = 4, 4, 4
	for _, name := range []string{"one", "two"} {
		w.clients = append(w.clients, &streamsClient{
			name: name, process: name, reportsOffsets: true, restored: make(map[int32]int64),
		})
		for range 5 {
			for _, r := range w.clients {
				w.sendHeartbeat(r, false)
			}
			w.clients[0].restore(changelogEnd)
			w.advanceTime(1500)
		}
	}
	two := w.clients[1]
	if two.owned.count("active") != 2 || two.owned.count("warm-up") != 2 {
		t.Fatalf("got %#v, want 2 stateless active and 2 warm-up tasks", two)
	}
	w.warmups.MaxTasks, w.previousMaxWarmups = 0, 2
	for range 5 {
		w.sendHeartbeat(two, false)
		w.sendHeartbeat(w.clients[0], false)
	}
	if two.owned.count("active") != 4 || two.owned.count("warm-up") != 0 {
		t.Errorf("got %#v, want 4 active and 0 warm-up tasks", two)
	}
}
