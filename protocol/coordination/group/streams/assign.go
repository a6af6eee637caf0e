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
	"github.com/troupe-mq/troupe/protocol/coordination/group/assignor"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// updateMemberAndTopology persists changes to the member metadata and topology, and bumps the group
// epoch if they affect the assignment. joinRecords comes from getOrCreateMember.
func (g *group) updateMemberAndTopology(
	m *groupMember, updated *memberMetadata, joinRecords []coordination.Record, proposed *topology.Topology,
	ctx HeartbeatContext,
) *protocol.Error {
	records := joinRecords
	changed := false
	if joinRecords != nil || !bytes.Equal(m.memberMetadata.AppendTo(nil), updated.AppendTo(nil)) {
		records = append(records, g.Key(memberType, m.id).Record(updated))
		changed = true
	}

	topo, err := g.resolveTopology(m, proposed)
	if err != nil {
		return err
	}
	if topo != g.topology {
		records = append(records, g.Key(topologyType, "").Record(&topologyValue{Topology: topo}))
		changed = true
	}

	plan, next, err := g.planTopology(topo, changed, ctx)
	if err != nil {
		return err
	}
	if changed && !g.fitsMemoryBudget(m, updated, topo, plan, ctx.Standbys) {
		return &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
	}

	// A target computed during the initial delay is empty but has the current epoch. The end of the
	// delay changes no other input, so it needs its own epoch bump.
	hasUnassignedTasks := g.initialDelayEnd == 0 && plan.Ready() &&
		g.epoch == g.targetEpoch.Epoch && g.hasNoActiveTargets()
	if changed || next != g.groupEpoch || hasUnassignedTasks {
		next.epoch = g.NextEpoch(next.epoch)
		records = append(records, g.Key(epochType, "").Record(&next))
	}

	if err := g.WriteUpdate(ctx.Version, changed, records); err != nil {
		return err
	}
	g.metadataVersion = ctx.Version
	g.plan = plan
	return nil
}

// planTopology resolves topo against the current topics. It returns the plan and the matching group
// metadata, without bumping the epoch.
func (g *group) planTopology(
	topo *topology.Topology, changed bool, ctx HeartbeatContext,
) (plan topology.PlanResult, next groupEpoch, err *protocol.Error) {
	if err := g.CheckWriteBlocked(ctx.Version, changed); err != nil {
		return plan, next, err
	}

	plan = g.plan
	next = g.groupEpoch
	next.standbys = strconv.Itoa(ctx.Standbys)
	next.tags = strings.Join(ctx.Tags, ",")
	if topo != g.topology || g.metadataVersion != ctx.Version {
		partitionCount := func(name string) int {
			_, n := ctx.Topics(name)
			return n
		}
		plan, err = topology.Plan(topo, partitionCount)
		if err != nil {
			return plan, next, err
		}
		next.hash = computeMetadataHash(topo, ctx.Topics)
	}

	next.validatedTopologyEpoch = -1
	if plan.Ready() {
		next.validatedTopologyEpoch = topo.Epoch
	}
	return plan, next, nil
}

// fitsMemoryBudget reports whether the budget can hold a new or updated member and, if the topology
// changed, its tasks.
func (g *group) fitsMemoryBudget(
	m *groupMember, updated *memberMetadata, topo *topology.Topology, plan topology.PlanResult, standbys int,
) bool {
	delta := updated.size()
	replacesStatic := updated.instance != nil && g.static[*updated.instance] != ""
	if g.members[m.id] != nil || replacesStatic {
		delta -= max(m.memberMetadata.size(), member.GuaranteedMemberBytes)
	}

	if topo != g.topology {
		addedTasks := countTasks(plan) - countTasks(g.plan)
		delta += topology.Size(topo) + addedTasks*taskBytes*int64(1+standbys)
	}
	if topo != g.topology && g.topology != nil {
		delta -= topology.Size(g.topology)
	}

	return g.HasCapacity(delta)
}

func countTasks(p topology.PlanResult) (n int64) {
	for _, count := range p.Tasks {
		n += int64(count)
	}
	return n
}

// hasNoActiveTargets reports whether the target assignment has no active tasks, for example because
// topics were missing.
func (g *group) hasNoActiveTargets() bool {
	for _, w := range g.targets {
		if len(w[active]) > 0 {
			return false
		}
	}
	return true
}

// resolveTopology returns the group topology after m proposes updated. A higher epoch replaces the
// current topology. A different topology at the same epoch does so only if the group has no other
// members.
func (g *group) resolveTopology(m *groupMember, updated *topology.Topology) (*topology.Topology, *protocol.Error) {
	switch {
	case updated == nil && g.topology == nil:
		// forces a rejoin, which includes the topology
		return nil, &protocol.Error{Kafka: kerr.UnknownMemberID}
	case updated == nil, g.topology != nil && updated.Epoch < g.topology.Epoch:
		return g.topology, nil
	}

	updated = topology.Sorted(updated)
	soleMember := len(g.members) == 0 || (len(g.members) == 1 && g.members[m.id] != nil)
	switch {
	case g.topology != nil && bytes.Equal(topology.Append(nil, updated), topology.Append(nil, g.topology)):
		return g.topology, nil
	case g.topology != nil && updated.Epoch == g.topology.Epoch && !soleMember:
		return nil, protocol.Errorf(kerr.InvalidRequest,
			"The topology differs from that of the group's members. Stop all of them before the application "+
				"is started with another topology.")
	}
	return updated, nil
}

// computeMetadataHash hashes the IDs and partition counts of the topology's existing topics.
func computeMetadataHash(t *topology.Topology, topics offsets.TopicLookup) int64 {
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

// canAssignTasks reports whether all required topics exist and the initial rebalance delay has
// ended.
func (g *group) canAssignTasks() bool { return g.plan.Ready() && g.initialDelayEnd == 0 }

// updateTargetAssignment runs the task assignor and persists the targets that changed.
func (g *group) updateTargetAssignment(now int64, ctx HeartbeatContext) *kerr.Error {
	if !g.Writable() { // avoid computing an unwritable assignment on every heartbeat
		return kerr.CoordinatorNotAvailable
	}

	members := g.sortedMembers()
	targets := make([]tasksByRole, len(members))
	canAssign := g.canAssignTasks()
	if canAssign {
		app := assignor.Application{Standbys: ctx.Standbys}
		subtopologyIndex := make(map[string]int)
		for i, s := range g.topology.Subtopologies {
			subtopologyIndex[s.SubtopologyID] = i
			app.Subtopologies = append(app.Subtopologies, assignor.Subtopology{
				Tasks: g.plan.Tasks[i], Stateful: len(s.StateChangelogTopics) > 0,
			})
		}

		for _, m := range members {
			previous := g.targets[m.id]
			copies := slices.Concat(previous[standby], previous[warmup], m.assigned[active], m.assigned[standby],
				m.assigned[warmup], m.tasksWithLocalState())
			app.Workers = append(app.Workers, assignor.Worker{
				Process: m.process,
				Active:  g.toAssignorTasks(previous[active], subtopologyIndex),
				Standby: g.toAssignorTasks(copies, subtopologyIndex),
				Tags:    m.tagValues(ctx.Tags),
			})
		}

		for i, t := range assignor.Sticky(app) {
			targets[i][active] = g.fromAssignorTasks(t.Active)
			targets[i][standby] = g.fromAssignorTasks(t.Standby)
		}
	}

	var records []coordination.Record
	for i, m := range members {
		if before, known := g.targets[m.id]; !known || !before.equal(targets[i]) {
			records = append(records, g.Key(targetType, m.id).Record(&targetAssignment{targets[i]}))
		}
	}

	epoch := g.Key(targetEpochType, "").Record(&member.TargetEpoch{Epoch: g.epoch, Timestamp: now})
	if err := g.WriteTargetAssignments(records, epoch); err != nil {
		return err
	}

	g.warmupConfig = ctx.Warmups
	g.setInterimTargets(g.computeInterimTargets(ctx.Warmups))
	for _, m := range members {
		if canAssign && m.reporting != reportingEnabled { // it would not report the loss of a state store
			g.storeTaskOffsets(m, nil)
		}
	}
	return nil
}

// toAssignorTasks converts s to assignor input, omitting tasks that no longer exist.
func (g *group) toAssignorTasks(s taskSet, subtopologyIndex map[string]int) (all []assignor.Partition) {
	for _, t := range s {
		if i, ok := subtopologyIndex[t.subtopology]; ok && t.index < g.plan.Tasks[i] {
			all = append(all, assignor.Partition{Topic: i, Index: t.index})
		}
	}
	return all
}

// fromAssignorTasks converts assignor output to a task set.
func (g *group) fromAssignorTasks(s []assignor.Partition) taskSet {
	var all []assignedTask
	for _, p := range s {
		subtopology := g.topology.Subtopologies[p.Topic].SubtopologyID
		all = append(all, assignedTask{task: task{subtopology: subtopology, index: p.Index}})
	}
	return newTaskSet(all)
}
