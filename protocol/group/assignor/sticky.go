package assignor

import (
	"cmp"
	"container/heap"
	"slices"
)

// Application is a Kafka Streams application whose members are to share its work: tasks, each of
// which is named by a Partition, the subtopology's position in place of a topic's.
type Application struct {
	Subtopologies []Subtopology
	Workers       []Worker
	// Standbys is how many copies of a stateful task's state are kept beside it.
	Standbys int
}

// Subtopology is a part of the application.
type Subtopology struct {
	Tasks    int32
	Stateful bool
}

// Worker is a member that does tasks.
type Worker struct {
	// Process is where it runs: workers of one process share its disk, so none of them has a task that
	// another one has.
	Process string
	// Active are the tasks that it did, and Standby those whose state it has, the best first: of those
	// that there are.
	Active, Standby []Partition
	// Tags tell where it is, each in one respect: who has the same state differs in as many as can be.
	// All workers have as many; none if it does not matter.
	Tags []string
}

// Tasks are what a worker is to have, in order.
type Tasks struct{ Active, Standby []Partition }

// Sticky gives every task to one worker, and its copies to workers of other processes, as many as
// there are. Each worker has as many tasks as any other, or one less. As far as that allows a task
// stays where it was, or goes where its state is. Copies may need another time to be shared evenly.
func Sticky(a Application) []Tasks {
	if len(a.Workers) == 0 {
		return nil
	}
	s := newSharing(&a)
	s.active()
	s.standby()
	for i := range s.has {
		slices.SortFunc(s.has[i].Active, comparePartitions)
		slices.SortFunc(s.has[i].Standby, comparePartitions)
	}
	return s.has
}

// sharing is an assignment of tasks that is being made. There may be a hundred thousand, so they
// are numbered, and what is known of each is found without a map.
type sharing struct {
	*Application
	firsts    []int // the number of each subtopology's first task
	has       []Tasks
	loads     []int   // tasks of each worker
	ranks     []int   // who comes first of those with equal loads: processes take turns
	processes []int   // of each worker
	at        [][]int // the processes that have a task
	did       [][]int // the worker that did a task, if one did
	knows     [][]int // the workers that have its state
	waiting   *leastFirst[*process]
}

func newSharing(a *Application) *sharing {
	n := len(a.Workers)
	s := &sharing{Application: a, has: make([]Tasks, n), loads: make([]int, n), ranks: make([]int, n), processes: make([]int, n)}
	tasks := 0
	for _, sub := range a.Subtopologies {
		s.firsts = append(s.firsts, tasks)
		tasks += int(sub.Tasks)
	}
	s.at, s.did, s.knows = make([][]int, tasks), make([][]int, tasks), make([][]int, tasks)
	numbers, threads := make(map[string]int), make(map[string]int)
	for i, w := range a.Workers {
		if threads[w.Process] == 0 {
			numbers[w.Process] = len(numbers)
		}
		s.processes[i], s.ranks[i] = numbers[w.Process], threads[w.Process]*n+i
		threads[w.Process]++
		for _, t := range w.Active {
			s.did[s.number(t)] = []int{i}
		}
		for _, t := range w.Standby {
			s.knows[s.number(t)] = append(s.knows[s.number(t)], i)
		}
	}
	return s
}

func (s *sharing) number(t Partition) int { return s.firsts[t.Topic] + int(t.Index) }

// may reports whether nobody in a worker's process has a task.
func (s *sharing) may(w int, t Partition) bool {
	return !slices.Contains(s.at[s.number(t)], s.processes[w])
}

// tasks are all tasks, or those that have state.
func (s *sharing) tasks(stateful bool) (all []Partition) {
	for i, sub := range s.Subtopologies {
		for t := range sub.Tasks {
			if sub.Stateful || !stateful {
				all = append(all, Partition{i, t})
			}
		}
	}
	return all
}

func (s *sharing) give(w int, t Partition, active bool) {
	if s.loads[w]++; active {
		s.has[w].Active = append(s.has[w].Active, t)
	} else {
		s.has[w].Standby = append(s.has[w].Standby, t)
	}
	s.at[s.number(t)] = append(s.at[s.number(t)], s.processes[w])
}

// active gives tasks to who did them, then to who has their state, then to who has least.
func (s *sharing) active() {
	all := s.tasks(false)
	part := newPart(len(all), len(s.Workers))
	keep := func(t Partition, by ...int) bool {
		w, ok := s.least(t, by, part.each)
		if ok {
			s.give(w, t, true)
			part.took(s.loads[w])
		}
		return ok
	}
	all = slices.DeleteFunc(all, func(t Partition) bool { return keep(t, s.did[s.number(t)]...) })
	all = slices.DeleteFunc(all, func(t Partition) bool { return keep(t, s.knows[s.number(t)]...) })
	s.queue()
	for _, t := range all {
		s.spread(t, true)
	}
}

// standby gives copies to who did the tasks, or had copies, then to who has least.
func (s *sharing) standby() {
	all := s.tasks(true)
	if s.Standbys == 0 || len(all) == 0 {
		return
	}
	if len(s.Workers[0].Tags) > 0 && len(all)*s.Standbys*len(s.Workers) <= maxTagComparisons {
		s.assignStandbysByTags()
		return
	}
	total := len(all) * s.Standbys
	for _, n := range s.loads {
		total += n
	}
	part := newPart(total, len(s.Workers))
	var rest []Partition
	for _, t := range all {
		by := slices.Concat(s.did[s.number(t)], s.knows[s.number(t)])
		for range s.Standbys {
			w, ok := s.least(t, by, part.each)
			if !ok {
				rest = append(rest, t)
				continue
			}
			s.give(w, t, false)
			part.took(s.loads[w])
		}
	}
	s.queue()
	for _, t := range rest {
		s.spread(t, false)
	}
}

// least returns who of some workers has least, of those who have less than their part and may have
// a task.
func (s *sharing) least(t Partition, of []int, part int) (least int, ok bool) {
	for _, w := range of {
		if s.loads[w] < part && s.may(w, t) && (!ok || s.loads[w] < s.loads[least]) {
			least, ok = w, true
		}
	}
	return least, ok
}

// spread gives a task to who has least of all that may have it, if anybody may. Of the workers of a
// process one stands for all: a thousand threads of one are not asked one after the other.
func (s *sharing) spread(t Partition, active bool) {
	var asked []*process
	for s.waiting.Len() > 0 {
		p := heap.Pop(s.waiting).(*process)
		asked = append(asked, p)
		if w := p.of[0]; s.may(w, t) {
			s.give(w, t, active)
			heap.Fix(p, 0)
			break
		}
	}
	for _, p := range asked {
		heap.Push(s.waiting, p)
	}
}

func (s *sharing) queue() {
	s.waiting = &leastFirst[*process]{before: func(a, b *process) bool { return s.before(a.of[0], b.of[0]) }}
	for w, number := range s.processes {
		if number == len(s.waiting.of) {
			s.waiting.of = append(s.waiting.of, &process{before: s.before})
		}
		s.waiting.of[number].of = append(s.waiting.of[number].of, w)
	}
	for _, p := range s.waiting.of {
		heap.Init(p)
	}
	heap.Init(s.waiting)
}

// before reports whether a worker has less than another one, or comes first of two with as much.
func (s *sharing) before(a, b int) bool {
	return cmp.Or(cmp.Compare(s.loads[a], s.loads[b]), cmp.Compare(s.ranks[a], s.ranks[b])) < 0
}

// process are its workers.
type process = leastFirst[int]

// leastFirst is a heap.Interface: who has least comes first.
type leastFirst[T any] struct {
	of     []T
	before func(a, b T) bool
}

func (h *leastFirst[T]) Len() int           { return len(h.of) }
func (h *leastFirst[T]) Less(i, j int) bool { return h.before(h.of[i], h.of[j]) }
func (h *leastFirst[T]) Swap(i, j int)      { h.of[i], h.of[j] = h.of[j], h.of[i] }
func (h *leastFirst[T]) Push(x any)         { h.of = append(h.of, x.(T)) }

func (h *leastFirst[T]) Pop() any {
	last := h.of[len(h.of)-1]
	h.of = h.of[:len(h.of)-1]
	return last
}

// part is how many tasks a worker may have of those that are left to so many others: all get as
// many, and the first ones one more if it does not come out even.
type part struct{ tasks, workers, each int }

func newPart(tasks, workers int) *part {
	p := &part{tasks: tasks, workers: workers}
	p.divide()
	return p
}

func (p *part) divide() {
	if p.each = 0; p.workers > 0 {
		p.each = (p.tasks + p.workers - 1) / p.workers
	}
}

// took tells that a worker has so many tasks now.
func (p *part) took(n int) {
	if n == p.each {
		p.tasks, p.workers = p.tasks-n, p.workers-1
		p.divide()
	}
}
