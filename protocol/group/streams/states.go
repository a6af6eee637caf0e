package streams

import (
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

// state is what a member says of a task's state on its disk: up to where it has that, and where
// that ends, as sums of offsets. It is known until the member says something else, and no record
// has it: it changes all the time.
type state struct {
	task
	offset, end int64
}

// unsaid is an offset that is not known. Members say so themselves.
const unsaid = math.MaxInt64

// stateBytes is about what one takes in memory.
const stateBytes = 48

// near reports whether it is known that no more than lag is missing.
func (s state) near(lag int64) bool {
	return s.offset != unsaid && s.end != unsaid && s.end-s.offset <= lag
}

// voice is whether a member says of its states how far it has them.
type voice int

const (
	unheard voice = iota // since the coordinator took over
	silent               // as clients before Kafka 4.4
	telling
)

// firstTelling is the version of heartbeats from which on members keep it up to tell of their
// states.
const firstTelling = 1

// listen takes note of what a member says of its states. Members of old versions do when they join.
func (g *group) listen(m *worker, r *kmsg.StreamsGroupHeartbeatRequest) {
	joins := r.MemberEpoch == member.JoinEpoch
	if joins {
		g.remember(m, nil)
	}
	if joins || r.Version < firstTelling {
		m.tells = silent
	}
	if r.TaskOffsets == nil && r.TaskEndOffsets == nil || !joins && r.Version < firstTelling {
		return
	}
	said := g.said(m, r)
	if kept := g.remember(m, said[:g.room(m, len(said))]); r.Version >= firstTelling && r.TaskOffsets != nil {
		m.tells = telling
		if kept < len(said) { // nobody would know when it has caught up
			m.tells = silent
		}
	}
	g.stale = true
}

// said is what is known of a member's states after a heartbeat, of those tasks that there are: what
// it leaves out is as before.
func (g *group) said(m *worker, r *kmsg.StreamsGroupHeartbeatRequest) []state {
	sizes := make(map[string]int32)
	for i, n := range g.plan.Tasks {
		sizes[g.shape.Subtopologies[i].SubtopologyID] = n
	}
	all := make(map[task]state)
	take := func(t task, offset, end int64) {
		if s, known := all[t]; known {
			offset, end = min(offset, s.offset), min(end, s.end) // what is unsaid is more than all others
		}
		if t.index >= 0 && t.index < sizes[t.of] {
			all[t] = state{t, offset, end}
		}
	}
	for _, s := range m.states {
		if r.TaskOffsets == nil && s.offset != unsaid {
			take(s.task, s.offset, unsaid)
		}
		if r.TaskEndOffsets == nil && s.end != unsaid {
			take(s.task, unsaid, s.end)
		}
	}
	for _, o := range r.TaskOffsets {
		take(task{o.SubtopologyID, o.Partition}, o.Offset, unsaid)
	}
	for _, o := range r.TaskEndOffsets {
		take(task{o.SubtopologyID, o.Partition}, unsaid, o.Offset)
	}
	return slices.SortedFunc(maps.Values(all), func(a, b state) int { return a.compare(b.task) })
}

// room is how many states of a member are remembered, of so many: as many as the others leave.
func (g *group) room(m *worker, n int) int {
	left := maxStored
	for _, other := range g.members {
		if other != m {
			left -= len(other.states)
		}
	}
	return max(0, min(n, left))
}

// remember keeps what is known of a member's states, if there is memory for that, and returns of
// how many it is.
func (g *group) remember(m *worker, states []state) int {
	more := int64(len(states)-len(m.states)) * stateBytes
	if more > 0 && !g.HasCapacity(more) {
		more, states = int64(-len(m.states))*stateBytes, nil
	}
	g.AdjustMemory(more)
	m.states = states
	return len(states)
}

// state is what is known of a member's state of a task.
func (m *worker) state(t task) state {
	at, ok := slices.BinarySearchFunc(m.states, t, func(s state, t task) int { return s.compare(t) })
	if !ok {
		return state{t, unsaid, unsaid}
	}
	return m.states[at]
}

// stored are the tasks whose state a member has on its disk.
func (m *worker) stored() (all tasks) {
	for _, s := range m.states {
		if s.offset != unsaid {
			all = append(all, given{task: s.task})
		}
	}
	return all
}
