package streams

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

// task is a part of an application's work: what a subtopology does with one partition of the topics
// that it reads.
type task struct {
	of    string // the subtopology's id
	index int32
}

func (t task) compare(u task) int {
	return cmp.Or(cmp.Compare(t.of, u.of), cmp.Compare(t.index, u.index))
}

// given is a task that a member has, and the epoch of the assignment that gave it to it; 0 where
// that is not of interest.
type given struct {
	task
	since int32
}

// tasks is a set of them, in order. It is shared, and never changed.
type tasks []given

func setOfTasks(all []given) tasks {
	slices.SortFunc(all, func(a, b given) int { return a.compare(b.task) })
	return slices.CompactFunc(all, func(a, b given) bool { return a.task == b.task })
}

// find returns a task as it is in the set.
func (s tasks) find(t task) (given, bool) {
	at, ok := slices.BinarySearchFunc(s, t, func(g given, t task) int { return g.compare(t) })
	if !ok {
		return given{}, false
	}
	return s[at], true
}

// divide returns what is in another set, and what is not.
func (s tasks) divide(other tasks) (in, out tasks) {
	for _, t := range s {
		if _, ok := other.find(t.task); ok {
			in = append(in, t)
		} else {
			out = append(out, t)
		}
	}
	return in, out
}

// parts are the tasks of each subtopology.
func (s tasks) parts() (all []tasks) {
	from := 0
	for i := range s {
		if i+1 == len(s) || s[i+1].of != s[i].of {
			all, from = append(all, s[from:i+1]), i+1
		}
	}
	return all
}

func (s tasks) indexes() (all []int32) {
	for _, t := range s {
		all = append(all, t.index)
	}
	return all
}

// AppendTo appends the set as Kafka's records have it.
func (s tasks) AppendTo(b []byte) []byte {
	parts := s.parts()
	b = kbin.AppendCompactArrayLen(b, len(parts))
	for _, p := range parts {
		b = member.AppendInt32s(kbin.AppendCompactString(b, p[0].of), p.indexes())
		var epochs []byte
		if p[0].since != 0 {
			epochs = kbin.AppendCompactArrayLen(nil, len(p))
			for _, t := range p {
				epochs = kbin.AppendInt32(epochs, t.since)
			}
		}
		b = member.AppendTags(b, epochs)
	}
	return b
}

func readTasks(b *kbin.Reader) (s tasks) {
	for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
		of, indexes := b.CompactString(), member.ReadInt32s(b)
		var epochs []int32
		member.ReadTags(b, func(in *kbin.Reader) { epochs = member.ReadInt32s(in) })
		for i, index := range indexes {
			t := given{task: task{of, index}}
			if i < len(epochs) {
				t.since = epochs[i]
			}
			s = append(s, t)
		}
	}
	return s
}

// wire is the set as responses have it.
func (s tasks) wire() []kmsg.TaskIDs {
	all := []kmsg.TaskIDs{}
	for _, p := range s.parts() {
		all = append(all, kmsg.TaskIDs{SubtopologyID: p[0].of, Partitions: p.indexes()})
	}
	return all
}

// What a member does with its tasks: it does those that are active, and of standby and warm-up ones
// it keeps a copy of the state, in case, or until it can take over.
const (
	active = iota
	standby
	warmup
	roles
)

// work are a member's tasks, by what it does with them.
type work [roles]tasks

func (w work) AppendTo(b []byte) []byte {
	for _, s := range w {
		b = s.AppendTo(b)
	}
	return b
}

func readWork(b *kbin.Reader) (w work) {
	for role := range w {
		w[role] = readTasks(b)
	}
	return w
}

// workOf is what a member says it has; nil if it does not say.
func workOf(r *kmsg.StreamsGroupHeartbeatRequest) *work {
	if r.ActiveTasks == nil || r.StandbyTasks == nil || r.WarmupTasks == nil {
		return nil
	}
	var w work
	for role, said := range [roles][]kmsg.TaskIDs{r.ActiveTasks, r.StandbyTasks, r.WarmupTasks} {
		var all []given
		for _, t := range said {
			for _, index := range t.Partitions {
				all = append(all, given{task: task{t.SubtopologyID, index}})
			}
		}
		w[role] = setOfTasks(all)
	}
	return &w
}

// free reports whether a member says what it has, and none of that is in some work.
func (w *work) free(of work) bool {
	if w == nil {
		return false
	}
	for role := range of {
		if both, _ := of[role].divide(w[role]); len(both) > 0 {
			return false
		}
	}
	return true
}

// within reports whether a member says what it has, and all of that is in some work.
func (w *work) within(of work) bool {
	if w == nil {
		return false
	}
	for role := range of {
		if _, more := w[role].divide(of[role]); len(more) > 0 {
			return false
		}
	}
	return true
}

// divide returns what is in other work, and what is not.
func (w work) divide(other work) (in, out work) {
	for role := range w {
		in[role], out[role] = w[role].divide(other[role])
	}
	return in, out
}

// turning divides copies of tasks that are in other work too, in another role, from what is not.
func (w work) turning(other work) (turns, rest work) {
	rest[active] = w[active]
	for role := standby; role < roles; role++ {
		for _, t := range w[role] {
			if other.role(t.task) != roles {
				turns[role] = append(turns[role], t)
			} else {
				rest[role] = append(rest[role], t)
			}
		}
	}
	return turns, rest
}

// role is what is done with a task; roles if it is not there.
func (w work) role(t task) int {
	for role, s := range w {
		if _, in := s.find(t); in {
			return role
		}
	}
	return roles
}

// copies are the tasks of which a member has the state without doing them.
func (w work) copies() work {
	w[active] = nil
	return w
}

// changed has more tasks, and less; nil is for none.
func (w work) changed(more, less *work) work {
	for role := range w {
		if less != nil {
			_, w[role] = w[role].divide(setOfTasks(less[role]))
		}
		if more != nil {
			w[role] = setOfTasks(slices.Concat(w[role], more[role]))
		}
	}
	return w
}

func (w work) len() (n int) {
	for _, s := range w {
		n += len(s)
	}
	return n
}

// equal reports whether the tasks are the same, whenever they were given.
func (w work) equal(o work) bool {
	for role := range w {
		if !slices.EqualFunc(w[role], o[role], func(a, b given) bool { return a.task == b.task }) {
			return false
		}
	}
	return true
}

// taskBytes is about what a task takes, as a target, as what a member has, and as what it is to
// have next.
const taskBytes = 6 * 32

// size is about what it takes in memory.
func (w work) size() int64 { return 32 * int64(w.len()) }
