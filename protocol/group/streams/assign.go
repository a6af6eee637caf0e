package streams

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/assignor"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// note writes what a member says of itself and of the application, if that is new, with the group's
// next epoch if the assignment rests on it. joined is as welcome returns it.
func (g *group) note(m *worker, said *streamer, joined []coordination.Record, shaped *topology.Topology, around Surroundings) *protocol.Error {
	records, changed := joined, false
	if joined != nil || !bytes.Equal(m.streamer.AppendTo(nil), said.AppendTo(nil)) {
		records, changed = append(records, g.Key(memberType, m.id).Record(said)), true
	}
	does, err := g.reshaped(m, shaped)
	if err != nil {
		return err
	}
	if does != g.shape {
		records, changed = append(records, g.Key(topologyType, "").Record(&shape{Topology: does})), true
	}
	plan, next, err := g.planned(does, changed, around)
	if err != nil {
		return err
	}
	if changed && !g.fits(m, said, does, plan, around.Standbys) {
		return &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
	}
	if changed || next != g.groupEpoch || plan.Ready() && g.waits == 0 && g.epoch == g.targeted.Epoch && g.idle() {
		next.epoch++
		records = append(records, g.Key(epochType, "").Record(&next))
	}
	if err := g.WriteUpdate(around.Version, changed, records); err != nil {
		return err
	}
	g.seen, g.plan = around.Version, plan
	return nil
}

// planned is what an application needs for what it does, as the topics are, and how the group's
// epoch then says it.
func (g *group) planned(does *topology.Topology, changed bool, around Surroundings) (plan topology.Planned, next groupEpoch, err *protocol.Error) {
	if err := g.CheckWriteBlocked(around.Version, changed); err != nil {
		return plan, next, err
	}
	plan, next = g.plan, g.groupEpoch
	next.standbys, next.tags = strconv.Itoa(around.Standbys), strings.Join(around.Tags, ",")
	if does != g.shape || g.seen != around.Version {
		if plan, err = topology.Plan(does, func(name string) int { _, n := around.Topics(name); return n }); err != nil {
			return plan, next, err
		}
		next.hash = hashOfTopics(does, around.Topics)
	}
	if next.validated = -1; plan.Ready() {
		next.validated = does.Epoch
	}
	return plan, next, nil
}

// fits reports whether there is memory for what a group takes more when a member is new, or says
// something new: that itself, and, if the application does something else, the tasks of that.
func (g *group) fits(m *worker, said *streamer, does *topology.Topology, plan topology.Planned, standbys int) bool {
	more := said.size()
	if g.members[m.id] != nil || said.instance != nil && g.static[*said.instance] != "" {
		more -= max(m.streamer.size(), member.GuaranteedMemberBytes)
	}
	if does != g.shape {
		more += topology.Size(does) + (tasksOf(plan)-tasksOf(g.plan))*taskBytes*int64(1+standbys)
	}
	if does != g.shape && g.shape != nil {
		more -= topology.Size(g.shape)
	}
	return g.HasCapacity(more)
}

func tasksOf(p topology.Planned) (n int64) {
	for _, some := range p.Tasks {
		n += int64(some)
	}
	return n
}

// idle reports whether nobody is to do anything: there was a reason, as topics that were missing.
func (g *group) idle() bool {
	for _, w := range g.targets {
		if len(w[active]) > 0 {
			return false
		}
	}
	return true
}

// reshaped is what the application does after a member said what it knows of that. A newer topology
// replaces the one before, and so does another one if nobody else is there who works by it.
func (g *group) reshaped(m *worker, said *topology.Topology) (*topology.Topology, *protocol.Error) {
	switch {
	case said == nil && g.shape == nil:
		return nil, &protocol.Error{Kafka: kerr.UnknownMemberID} // who joins again says it
	case said == nil, g.shape != nil && said.Epoch < g.shape.Epoch:
		return g.shape, nil
	}
	said = topology.InOrder(said)
	alone := len(g.members) == 0 || len(g.members) == 1 && g.members[m.id] != nil
	switch {
	case g.shape != nil && bytes.Equal(topology.Append(nil, said), topology.Append(nil, g.shape)):
		return g.shape, nil
	case g.shape != nil && said.Epoch == g.shape.Epoch && !alone:
		return nil, protocol.Errorf(kerr.InvalidRequest, "The topology differs from that of the group's members. Stop all of them before the application "+
			"is started with another topology.")
	}
	return said, nil
}

// hashOfTopics stands for the topics of an application, as they are.
func hashOfTopics(t *topology.Topology, topics offsets.TopicLookup) int64 {
	names := topology.Topics(t)
	slices.Sort(names)
	h := fnv.New64a()
	for _, name := range slices.Compact(names) {
		if id, n := topics(name); n > 0 {
			h.Write(id[:])
			h.Write(binary.BigEndian.AppendUint32(nil, uint32(n)))
		}
	}
	return int64(h.Sum64())
}

// shares reports whether there are tasks to give out: none while topics are missing, or more
// members are waited for.
func (g *group) shares() bool { return g.plan.Ready() && g.waits == 0 }

// assign decides anew which tasks each member is to have.
func (g *group) assign(now int64, around Surroundings) *kerr.Error {
	if !g.Writable() { // it would be decided in vain, for every heartbeat
		return kerr.CoordinatorNotAvailable
	}
	members := g.inOrder()
	gets := make([]work, len(members))
	share := g.shares()
	if share {
		a := assignor.Application{Standbys: around.Standbys}
		at := make(map[string]int)
		for i, s := range g.shape.Subtopologies {
			at[s.SubtopologyID] = i
			a.Subtopologies = append(a.Subtopologies, assignor.Subtopology{Tasks: g.plan.Tasks[i], Stateful: len(s.StateChangelogTopics) > 0})
		}
		for _, m := range members {
			had := g.targets[m.id]
			copies := slices.Concat(had[standby], had[warmup], m.assigned[active], m.assigned[standby], m.assigned[warmup], m.stored())
			a.Workers = append(a.Workers, assignor.Worker{Process: m.process, Active: g.numbered(had[active], at), Standby: g.numbered(copies, at), Tags: m.tagged(around.Tags)})
		}
		for i, t := range assignor.Sticky(a) {
			gets[i][active], gets[i][standby] = g.named(t.Active), g.named(t.Standby)
		}
	}
	var records []coordination.Record
	for i, m := range members {
		if before, known := g.targets[m.id]; !known || !before.equal(gets[i]) {
			records = append(records, g.Key(targetType, m.id).Record(&workTarget{gets[i]}))
		}
	}
	if err := g.WriteTargetAssignments(records, g.Key(targetEpochType, "").Record(&member.TargetEpoch{Epoch: g.epoch, Timestamp: now})); err != nil {
		return err
	}
	g.by = around.Warmups
	g.detour(g.detours(around.Warmups))
	for _, m := range members {
		if share && m.tells != telling { // and so would not say that it has lost a state
			g.remember(m, nil)
		}
	}
	return nil
}

// numbered are tasks as assignors know them, of those that there still are.
func (g *group) numbered(s tasks, at map[string]int) (all []assignor.Partition) {
	for _, t := range s {
		if i, ok := at[t.of]; ok && t.index < g.plan.Tasks[i] {
			all = append(all, assignor.Partition{Topic: i, Index: t.index})
		}
	}
	return all
}

// named is the reverse of numbered.
func (g *group) named(s []assignor.Partition) tasks {
	var all []given
	for _, p := range s {
		all = append(all, given{task: task{g.shape.Subtopologies[p.Topic].SubtopologyID, p.Index}})
	}
	return setOfTasks(all)
}
