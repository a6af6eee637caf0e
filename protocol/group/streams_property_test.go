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
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/streams"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// TestStreamsGroupsKeepTheirPromises lets members of a Kafka Streams application join, fall silent,
// lose answers, come back and leave, while topics grow and go and the coordinator moves, and holds
// it to:
//   - a task is done by one member, until it said that it stopped, left, or was removed, and no
//     process has a task twice;
//   - who was removed, or has not done a task since its epoch, commits nothing for it;
//   - there are no more warm-up tasks than there may be, and none for members that do not tell when
//     they have a state;
//   - at every moment the next coordinator would know what this one does;
//   - once calm, every task is done, evenly, and has its copies.
func TestStreamsGroupsKeepTheirPromises(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &streamsWorld{t: t, script: newScript(), standbys: rapid.IntRange(0, 2).Draw(t, "standbys")}
		w.warmups = streams.WarmupConfig{MaxTasks: rapid.IntRange(0, 2).Draw(t, "warm-ups"), AcceptableLag: 10}
		tells := rapid.IntRange(0, 4).Draw(t, "tell")
		w.config.Streams.AssignmentInterval = member.FixedInterval(rapid.SampledFrom([]int64{0, 1000}).Draw(t, "interval"))
		w.config.Offsets.MaxWriteBytes = rapid.SampledFrom([]int{0, 2000}).Draw(t, "write")
		w.config.Streams.InitialDelay = member.FixedInterval(rapid.SampledFrom([]int64{0, 3000}).Draw(t, "delay"))
		w.core = New(w.config, w.newID)
		w.sizes["in"], w.sizes["between"], w.sizes["state"] = rapid.IntRange(0, 4).Draw(t, "partitions"), 0, 0
		for i := range 4 {
			w.runners = append(w.runners, &runner{name: fmt.Sprint("r", i), process: fmt.Sprint("p", i/rapid.IntRange(1, 2).Draw(t, "threads")), static: i%2 == 1, tells: i < tells, has: make(map[int32]int64)})
		}
		anyone := func(t *rapid.T) *runner { return rapid.SampledFrom(w.runners).Draw(t, "who") }
		t.Repeat(map[string]func(*rapid.T){
			"beat":    func(t *rapid.T) { w.beat(anyone(t), false) },
			"more":    func(t *rapid.T) { w.beat(anyone(t), false) },
			"lost":    func(t *rapid.T) { w.beat(anyone(t), true) },
			"restore": func(t *rapid.T) { anyone(t).restore(50) },
			"leave":   func(t *rapid.T) { w.leave(anyone(t)) },
			"die":     func(t *rapid.T) { anyone(t).end() },
			"commit":  func(t *rapid.T) { w.commit(anyone(t)) },
			"delete": func(t *rapid.T) {
				w.sizes[rapid.SampledFrom([]string{"in", "between", "state"}).Draw(t, "topic")] = 0
				w.version++
			},
			"create": func(*rapid.T) {
				if w.sizes["in"] == 0 {
					w.sizes["in"], w.sizes["between"], w.sizes["state"] = 3, 0, 0
					w.version++
				}
			},
			"wait": func(t *rapid.T) { w.wait(rapid.Int64Range(1, 20_000).Draw(t, "ms")); w.settle() },
			"set": func(t *rapid.T) {
				ms := rapid.Int64Range(-9000, 9000).Draw(t, "ms")
				w.now += ms
				w.core.ShiftDeadlines(ms)
			},
			"hold":  func(*rapid.T) { w.hold = true },
			"write": func(*rapid.T) { w.flush() },
			"room":  func(t *rapid.T) { w.core.SetReadOnly(rapid.Bool().Draw(t, "read-only")) },
			"fail":  func(*rapid.T) { w.release(protocol.Errorf(kerr.RequestTimedOut, "told to")); w.settle() },
			"move": func(t *rapid.T) { // after some of what was decided was written
				w.append(rapid.IntRange(0, len(w.held)).Draw(t, "written"))
				w.restart()
			},
			"": func(*rapid.T) { w.check() },
		})
		w.core.SetReadOnly(false)
		w.flush()
		w.calm()
	})
}

// counting is an application that counts: what it reads goes by another topic to where it is
// counted.
func counting() *topology.Topology {
	return &topology.Topology{Subtopologies: []topology.Subtopology{
		{SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "between"}}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "state"}}},
		{SubtopologyID: "0", SourceTopics: []string{"in"}, RepartitionSinkTopics: []string{"between"}},
	}}
}

// job is a task that a runner has, and what it does with it.
type job struct {
	role, of string
	index    int32
}

// jobs are all that a runner has.
type jobs map[job]bool

func jobsOf(o *kmsg.StreamsGroupHeartbeatResponse) jobs {
	all := jobs{}
	for role, some := range map[string][]kmsg.TaskIDs{"active": o.ActiveTasks, "standby": o.StandbyTasks, "warm-up": o.WarmupTasks} {
		for _, t := range some {
			for _, index := range t.Partitions {
				all[job{role, t.SubtopologyID, index}] = true
			}
		}
	}
	return all
}

// named are the tasks of a role as a heartbeat has them.
func (all jobs) named(role string) []kmsg.TaskIDs {
	out := []kmsg.TaskIDs{}
	for t := range all {
		if t.role == role {
			out = append(out, kmsg.TaskIDs{SubtopologyID: t.of, Partitions: []int32{t.index}})
		}
	}
	return out
}

func (all jobs) count(role string) (n int) {
	for t := range all {
		if t.role == role {
			n++
		}
	}
	return n
}

// first is the first task that the runner does, nil if it does none.
func (all jobs) first() (first *job) {
	for t := range all {
		if t.role == "active" && (first == nil || t.of < first.of || t.of == first.of && t.index < first.index) {
			first = &t
		}
	}
	return first
}

// runner is a member as it sees itself.
type runner struct {
	name, process string
	static        bool
	lives         int // makes its ids
	id            string
	epoch         int32
	owns          jobs
	full          bool // its next heartbeat says everything
	asked         int  // heartbeats; only the last one's answer is waited for

	tells bool
	has   map[int32]int64 // how far it has the state of each task that has one
}

// whole is how far the state of a task goes.
const whole = 100

// restore has a runner read more of the states of its tasks.
func (r *runner) restore(n int64) {
	for t := range r.owns {
		if t.of == "1" {
			r.has[t.index] = min(whole, r.has[t.index]+n)
		}
	}
}

// states are those that a runner tells of, as Kafka's client does: what it has on its disk, but of
// tasks that run, and where the states end that it reads.
func (r *runner) states() (offsets, ends []kmsg.TaskOffset) {
	offsets, ends = []kmsg.TaskOffset{}, []kmsg.TaskOffset{}
	for _, index := range slices.Sorted(maps.Keys(r.has)) {
		does := r.owns[job{"active", "1", index}]
		if does && r.has[index] == whole {
			continue
		}
		offsets = append(offsets, kmsg.TaskOffset{SubtopologyID: "1", Partition: index, Offset: r.has[index]})
		if does || r.owns[job{"standby", "1", index}] || r.owns[job{"warm-up", "1", index}] {
			ends = append(ends, kmsg.TaskOffset{SubtopologyID: "1", Partition: index, Offset: whole})
		}
	}
	return offsets, ends
}

// GoString is how a runner shows in a failed run.
func (r *runner) GoString() string { return fmt.Sprintf("%s at %d with %v", r.id, r.epoch, r.owns) }

// end is what a process leaves that dies.
func (r *runner) end() { r.id, r.epoch, r.owns = "", 0, jobs{} }

type streamsWorld struct {
	*script
	t interface {
		Fatal(...any)
		Fatalf(string, ...any)
	}
	runners  []*runner
	standbys int
	warmups  streams.WarmupConfig
	had      int // warm-up tasks there may be still, of earlier settings
}

func (w *streamsWorld) flush() {
	w.hold = false
	w.release(nil)
	w.settle()
}

func (w *streamsWorld) around() streams.HeartbeatContext {
	return streams.HeartbeatContext{RequestContext: w.surroundings(), Standbys: w.standbys, Warmups: w.warmups}
}

// beat sends a heartbeat as clients do. If its answer is lost, the next one says everything again.
// Topics that are missing are made.
func (w *streamsWorld) beat(r *runner, lost bool) {
	q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	q.Version, q.Group = 1, "g"
	if r.id == "" {
		r.lives++
		r.id, r.epoch, r.owns = fmt.Sprint(r.name, "-", r.lives), 0, jobs{}
	}
	q.MemberID, q.MemberEpoch = r.id, r.epoch
	if r.static {
		q.InstanceID = &r.name
	}
	if r.epoch == 0 {
		q.Topology = counting()
	}
	if r.epoch == 0 {
		q.RebalanceTimeoutMillis, q.ProcessID = 10_000, &r.process
	}
	if r.full || r.epoch == 0 {
		q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = r.owns.named("active"), r.owns.named("standby"), r.owns.named("warm-up")
	}
	if r.tells {
		q.TaskOffsets, q.TaskEndOffsets = r.states()
	}
	r.asked++
	id, asked := r.id, r.asked
	r.full = true
	w.core.Streams.Heartbeat(w.now, member.Client{ID: r.name, Host: "/host"}, q, w.around(), func(o *kmsg.StreamsGroupHeartbeatResponse, missing []kmsg.TopicInfo) {
		for _, t := range missing {
			if w.sizes[t.Topic] == 0 {
				w.sizes[t.Topic] = int(t.NumPartitions)
				w.version++
			}
		}
		if !lost && r.id == id && r.asked == asked {
			w.told(r, o)
		}
	})
	w.settle()
}

// told has a runner do what it is told.
func (w *streamsWorld) told(r *runner, o *kmsg.StreamsGroupHeartbeatResponse) {
	switch kerr.ErrorForCode(o.ErrorCode) {
	case nil:
		r.full = false
	case kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.GroupIDNotFound:
		r.end()
		return
	case kerr.FencedMemberEpoch:
		r.epoch, r.owns = 0, jobs{} // and joins again under its id
		return
	default:
		return // tries again
	}
	r.epoch = o.MemberEpoch
	if o.ActiveTasks == nil {
		return
	}
	r.full = true
	r.owns = jobsOf(o)
	warm := r.owns.count("warm-up")
	if warm > 0 && !r.tells {
		w.t.Fatalf("%s is to restore a state, and does not tell when it has", r.id)
	}
	for _, other := range w.runners {
		if other == r || !w.member(other) {
			continue
		}
		if warm += other.owns.count("warm-up"); warm > max(w.warmups.MaxTasks, w.had) {
			w.t.Fatalf("there are %d warm-up tasks and more", warm)
		}
		for t := range r.owns {
			if t.role == "active" && other.owns[t] {
				w.t.Fatalf("%s is told to do %v, which %s does", r.id, t, other.id)
			}
		}
	}
}

func (w *streamsWorld) member(r *runner) bool {
	return slices.ContainsFunc(w.core.Streams.Describe("g").Members, func(m kmsg.StreamsGroupDescribeResponseGroupMember) bool {
		return m.MemberID == r.id && m.MemberEpoch != member.StaticLeaveEpoch
	})
}

func (w *streamsWorld) leave(r *runner) {
	if r.id == "" {
		return
	}
	q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch = 1, "g", r.id, member.LeaveEpoch
	if r.static {
		q.InstanceID, q.MemberEpoch = &r.name, member.StaticLeaveEpoch
	}
	w.core.Streams.Heartbeat(w.now, member.Client{ID: r.name, Host: "/host"}, q, w.around(), func(*kmsg.StreamsGroupHeartbeatResponse, []kmsg.TopicInfo) {})
	r.end()
	w.settle()
}

// commit: what is taken of a member, nobody else does.
func (w *streamsWorld) commit(r *runner) {
	does := r.owns.first()
	if r.id == "" || does == nil || w.core.Membership("g") == nil {
		return
	}
	name := map[string]string{"0": "in", "1": "between"}[does.of]
	id, own, empty := r.id, w.has(fmt.Sprintf("{%s %d}", does.of, does.index), r.id), w.core.Membership("g").IsEmpty()
	w.core.Commit(w.now, commits(r.id, r.epoch, name, does.index, 1), w.known, func(resp kmsg.Response) {
		if resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0 && !own && !empty {
			w.t.Fatalf("%s commits for %v, which is not its own", id, does)
		}
	})
	w.settle()
}

func (w *streamsWorld) check() {
	w.core.NextDeadline()
	if err := w.differs(); err != nil {
		w.t.Fatal(err)
	}
}

// calm lets everybody send heartbeats for a while, and sees that all is done.
func (w *streamsWorld) calm() {
	if w.sizes["in"] == 0 {
		w.sizes["in"], w.sizes["between"], w.sizes["state"] = 3, 0, 0
		w.version++
	}
	for _, name := range []string{"between", "state"} {
		if w.sizes[name] != w.sizes["in"] {
			w.sizes[name] = 0 // as an operator does, after "in" was made anew
			w.version++
		}
	}
	w.wait(100_000) // those who are gone are forgotten
	w.settle()
	rounds := 20
	if slices.ContainsFunc(w.runners, func(r *runner) bool { return r.tells }) {
		rounds = 60 // there is no hurry: each task is done meanwhile
	}
	for range rounds {
		for _, r := range w.runners {
			r.restore(whole)
			r.full = true
			w.beat(r, false)
		}
		w.wait(1500)
		w.settle()
		w.check()
	}
	processes, total, copies, done := make(map[string]bool), 2*w.sizes["in"], 0, 0
	d := w.core.Streams.Describe("g")
	for _, r := range w.runners {
		processes[r.process] = true
		copies += r.owns.count("standby")
		done += r.owns.count("active")
		if r.owns.count("warm-up") > 0 {
			w.t.Fatalf("%s has still to get a state: %+v", r.id, d)
		}
		if n := r.owns.count("active"); n < total/len(w.runners) || n > total/len(w.runners)+1 {
			w.t.Fatalf("%s does %d of %d tasks: %+v", r.id, n, total, d)
		}
	}
	if d.State != member.StableState || done != total || copies != w.sizes["in"]*min(w.standbys, len(processes)-1) {
		w.t.Fatalf("not calm: of %d tasks, %d copies: %+v", total, copies, d)
	}
}

// When the whole application was stopped, its tasks go back to where their state is.
func TestTasksFindTheirState(t *testing.T) {
	s := newScript()
	s.config.Streams.InitialDelay = member.FixedInterval(3000)
	s.core = New(s.config, s.newID)
	s.sizes["in"], s.sizes["between"], s.sizes["state"] = 4, 4, 4
	heartbeat := func(id string, epoch int32, has ...int32) *kmsg.StreamsGroupHeartbeatResponse {
		q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		q.Group, q.MemberID, q.MemberEpoch, q.RebalanceTimeoutMillis, q.ProcessID = "g", id, epoch, 1000, &id
		if epoch == 0 {
			q.Topology, q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = counting(), []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		}
		for _, p := range has {
			q.TaskOffsets = append(q.TaskOffsets, kmsg.TaskOffset{SubtopologyID: "1", Partition: p, Offset: 7}, kmsg.TaskOffset{SubtopologyID: "2", Partition: p})
		}
		var out *kmsg.StreamsGroupHeartbeatResponse
		s.core.Streams.Heartbeat(s.now, member.Client{ID: id, Host: "/host"}, q, streams.HeartbeatContext{RequestContext: s.surroundings()}, func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { out = r })
		s.settle()
		return out
	}
	first := heartbeat("a", 0, 1, 3)
	if len(first.ActiveTasks) != 0 || len(first.Status) != 1 || first.Status[0].StatusCode != int8(topology.AssignmentDelayed) || first.MemberEpoch < 1 {
		t.Fatalf("the first member is told %+v", first)
	}
	b := heartbeat("b", 0, 0, 2)
	s.wait(3000)
	a := heartbeat("a", first.MemberEpoch)
	b = heartbeat("b", b.MemberEpoch)
	if got := fmt.Sprint(a.ActiveTasks, b.ActiveTasks); !strings.Contains(got, "{1 [1 3]") || !strings.Contains(got, "{1 [0 2]") {
		t.Errorf("tasks are given as %s", got)
	}
	heartbeat("a", member.LeaveEpoch)
	heartbeat("b", member.LeaveEpoch)
	join := kmsg.NewPtrJoinGroupRequest()
	join.Version, join.Group, join.SessionTimeoutMillis, join.ProtocolType = 3, "g", 10_000, "consumer"
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "stream"}}
	var joined *kmsg.JoinGroupResponse
	s.core.Consumer.ClassicJoin(s.now, member.Client{}, join, s.surroundings, func(r kmsg.Response) { joined = r.(*kmsg.JoinGroupResponse) })
	if s.settle(); joined == nil || joined.ErrorCode != 0 {
		t.Errorf("a member of the classic protocol is not let into a group that is empty: %+v", joined)
	}
}

// TestTasksWaitForTheirState: a second instance of an application gets the states of half of its
// tasks one after the other, and each of them when it has that. All of them go on meanwhile,
// whoever is the coordinator.
func TestTasksWaitForTheirState(t *testing.T) {
	w := &streamsWorld{t: t, script: newScript(), warmups: streams.WarmupConfig{MaxTasks: 1, AcceptableLag: 10}}
	w.sizes["in"], w.sizes["between"], w.sizes["state"] = 4, 4, 4
	one := &runner{name: "one", process: "one", tells: true, has: make(map[int32]int64)}
	two := &runner{name: "two", process: "two", tells: true, has: make(map[int32]int64)}
	w.runners = []*runner{one, two}
	round := func(by ...*runner) {
		for _, r := range by {
			w.beat(r, false)
		}
		w.wait(1500)
		w.check()
	}
	for range 5 {
		round(one)
		one.restore(whole)
	}
	for n := range 80 {
		before := maps.Clone(two.owns)
		if round(two, one); n%2 == 1 {
			two.restore(whole / 2)
		}
		if done := one.owns.count("active") + two.owns.count("active"); done < 7 {
			t.Fatalf("round %d: %d tasks of 8 are done: %#v, %#v", n, done, one, two)
		}
		for j := range two.owns {
			if j.role == "active" && j.of == "1" && !before[j] && (two.has[j.index] < whole-10 || !before[job{"warm-up", j.of, j.index}]) {
				t.Errorf("round %d: the second instance is to do %v, of whose state it has %d", n, j, two.has[j.index])
			}
		}
		if n == 20 {
			w.restart()
		}
	}
	if one.owns.count("active") != 4 || two.owns.count("active") != 4 || two.owns.count("warm-up") != 0 {
		t.Errorf("in the end: %#v, %#v", one, two)
	}
}

// TestWithoutWarmUpTasksNobodyWaits: who turns them off has tasks move at once, also those that
// wait for their states already.
func TestWithoutWarmUpTasksNobodyWaits(t *testing.T) {
	w := &streamsWorld{t: t, script: newScript(), warmups: streams.WarmupConfig{MaxTasks: 2, AcceptableLag: 10}}
	w.sizes["in"], w.sizes["between"], w.sizes["state"] = 4, 4, 4
	for _, name := range []string{"one", "two"} {
		w.runners = append(w.runners, &runner{name: name, process: name, tells: true, has: make(map[int32]int64)})
		for range 5 {
			for _, r := range w.runners {
				w.beat(r, false)
			}
			w.runners[0].restore(whole)
			w.wait(1500)
		}
	}
	two := w.runners[1]
	if two.owns.count("active") != 0 || two.owns.count("warm-up") != 2 {
		t.Fatalf("the second instance begins with %#v", two)
	}
	w.warmups.MaxTasks, w.had = 0, 2
	for range 5 {
		w.beat(two, false)
		w.beat(w.runners[0], false)
	}
	if two.owns.count("active") != 4 || two.owns.count("warm-up") != 0 {
		t.Errorf("the second instance ends with %#v", two)
	}
}
