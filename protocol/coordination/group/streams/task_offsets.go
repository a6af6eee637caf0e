package streams

import (
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// taskOffset is a member's last reported progress for a task: the sums of its local changelog
// offsets and of the changelog end offsets. It changes too often to persist.
type taskOffset struct {
	task
	offset, end int64
}

// unknownOffset marks an unknown offset. Clients use the same value.
const unknownOffset = math.MaxInt64

// taskOffsetBytes is the estimated memory usage of a taskOffset.
const taskOffsetBytes = 48

// isCaughtUp reports whether both offsets are known and differ by at most lag.
func (o taskOffset) isCaughtUp(lag int64) bool {
	return o.offset != unknownOffset && o.end != unknownOffset && o.end-o.offset <= lag
}

// offsetReporting records whether a member reports task offsets.
type offsetReporting int

const (
	reportingUnknown  offsetReporting = iota // no report since coordinator failover
	reportingDisabled                        // for example, clients before Kafka 4.4
	reportingEnabled
)

// minOffsetReportingVersion is the first heartbeat version with periodic task offset reports.
const minOffsetReportingVersion = 1

// updateTaskOffsets records the task offsets in r. Older clients report them only when joining.
func (g *group) updateTaskOffsets(m *groupMember, r *kmsg.StreamsGroupHeartbeatRequest) {
	isJoin := r.MemberEpoch == member.JoinEpoch
	if isJoin {
		g.storeTaskOffsets(m, nil)
	}
	if isJoin || r.Version < minOffsetReportingVersion {
		m.reporting = reportingDisabled
	}

	hasOffsets := r.TaskOffsets != nil || r.TaskEndOffsets != nil
	reportsPeriodically := r.Version >= minOffsetReportingVersion
	if !hasOffsets || (!isJoin && !reportsPeriodically) {
		return
	}

	reported := g.mergeTaskOffsets(m, r)
	capacity := g.taskOffsetCapacity(m, len(reported))
	kept := g.storeTaskOffsets(m, reported[:capacity])
	if reportsPeriodically && r.TaskOffsets != nil {
		m.reporting = reportingEnabled
		if kept < len(reported) { // incomplete offsets cannot show that it has caught up
			m.reporting = reportingDisabled
		}
	}

	g.interimStale = true
}

// mergeTaskOffsets returns the member's offsets updated from r, limited to existing tasks. Omitted
// fields retain their values.
func (g *group) mergeTaskOffsets(m *groupMember, r *kmsg.StreamsGroupHeartbeatRequest) []taskOffset {
	sizes := make(map[string]int32)
	for i, n := range g.plan.Tasks {
		sizes[g.topology.Subtopologies[i].SubtopologyID] = n
	}

	all := make(map[task]taskOffset)
	merge := func(t task, offset, end int64) {
		if s, known := all[t]; known {
			offset, end = min(offset, s.offset), min(end, s.end) // unknownOffset is the maximum value
		}
		if t.index >= 0 && t.index < sizes[t.subtopology] {
			all[t] = taskOffset{task: t, offset: offset, end: end}
		}
	}

	for _, s := range m.taskOffsets {
		if r.TaskOffsets == nil && s.offset != unknownOffset {
			merge(s.task, s.offset, unknownOffset)
		}
		if r.TaskEndOffsets == nil && s.end != unknownOffset {
			merge(s.task, unknownOffset, s.end)
		}
	}

	for _, o := range r.TaskOffsets {
		merge(task{subtopology: o.SubtopologyID, index: o.Partition}, o.Offset, unknownOffset)
	}
	for _, o := range r.TaskEndOffsets {
		merge(task{subtopology: o.SubtopologyID, index: o.Partition}, unknownOffset, o.Offset)
	}

	return slices.SortedFunc(maps.Values(all), func(a, b taskOffset) int { return a.compare(b.task) })
}

// taskOffsetCapacity caps n at the share of maxTaskOffsets that other members do not use.
func (g *group) taskOffsetCapacity(m *groupMember, n int) int {
	remaining := maxTaskOffsets
	for _, other := range g.members {
		if other != m {
			remaining -= len(other.taskOffsets)
		}
	}
	return max(0, min(n, remaining))
}

// storeTaskOffsets replaces the member's offsets, or clears them if memory is insufficient. It
// returns the number stored.
func (g *group) storeTaskOffsets(m *groupMember, offsets []taskOffset) int {
	delta := int64(len(offsets)-len(m.taskOffsets)) * taskOffsetBytes
	if delta > 0 && !g.HasCapacity(delta) {
		delta = int64(-len(m.taskOffsets)) * taskOffsetBytes
		offsets = nil
	}

	g.AdjustMemory(delta)
	m.taskOffsets = offsets
	return len(offsets)
}

// offsetFor returns the member's reported offsets for t, which default to unknownOffset.
func (m *groupMember) offsetFor(t task) taskOffset {
	at, ok := slices.BinarySearchFunc(m.taskOffsets, t, func(s taskOffset, t task) int { return s.compare(t) })
	if !ok {
		return taskOffset{task: t, offset: unknownOffset, end: unknownOffset}
	}
	return m.taskOffsets[at]
}

// tasksWithLocalState returns the tasks for which m has reported local state.
func (m *groupMember) tasksWithLocalState() (all taskSet) {
	for _, s := range m.taskOffsets {
		if s.offset != unknownOffset {
			all = append(all, assignedTask{task: s.task})
		}
	}
	return all
}
