package assignor

import (
	"cmp"
	"container/heap"
	"slices"
)

// Application is the input to Sticky. Each task is represented by a Partition whose Topic is the
// subtopology index.
type Application struct {
	Subtopologies []Subtopology
	Workers       []Worker
	// Standbys is the number of standby replicas per stateful task.
	Standbys int
}

// Subtopology gives a subtopology's task count and whether its tasks have state.
type Subtopology struct {
	Tasks    int32
	Stateful bool
}

// Worker is the assignor input for one streams group member.
type Worker struct {
	// Process is the process ID. Workers in one process share a state directory and cannot hold the
	// same task.
	Process string
	// Active lists the previous active tasks. Standby lists tasks with local state, in order of
	// preference. Both must contain only existing tasks.
	Active, Standby []Partition
	// Tags holds the worker's value for each rack-aware tag. Replicas of a task differ in as many
	// tags as possible. All workers must have the same number of tags, which may be zero.
	Tags []string
}

// Tasks holds the sorted task assignment of one worker.
type Tasks struct{ Active, Standby []Partition }

// Sticky assigns each task to one worker and its standbys to other processes, if enough exist.
// Active task counts differ by at most one, as do the counts of stateful active tasks. Within those
// constraints, it prefers the previous owner, then workers with local state. Balancing standbys may
// take another run.
func Sticky(a Application) []Tasks {
	if len(a.Workers) == 0 {
		return nil
	}
	s := newTaskAssigner(&a)
	s.assignActive(s.listTasks(true))
	s.assignActive(s.listTasks(false))
	s.assignStandbys()
	for i := range s.assignments {
		slices.SortFunc(s.assignments[i].Active, comparePartitions)
		slices.SortFunc(s.assignments[i].Standby, comparePartitions)
	}
	return s.assignments
}

// taskAssigner holds an assignment in progress. It uses dense task indexes instead of maps because
// there can be 100,000 tasks.
type taskAssigner struct {
	*Application
	firstTaskIndex  []int // by subtopology
	assignments     []Tasks
	loads           []int   // task count by worker
	ranks           []int   // tie-breaker that alternates between processes
	processes       []int   // process index by worker
	holderProcesses [][]int // by task index
	previousOwner   [][]int // by task index; at most one worker
	stateHolders    [][]int // workers with local state, by task index
	processHeap     *minHeap[*process]
}

func newTaskAssigner(a *Application) *taskAssigner {
	n := len(a.Workers)
	s := &taskAssigner{
		Application: a,
		assignments: make([]Tasks, n),
		loads:       make([]int, n),
		ranks:       make([]int, n),
		processes:   make([]int, n),
	}
	tasks := 0
	for _, sub := range a.Subtopologies {
		s.firstTaskIndex = append(s.firstTaskIndex, tasks)
		tasks += int(sub.Tasks)
	}
	s.holderProcesses, s.previousOwner, s.stateHolders =
		make([][]int, tasks), make([][]int, tasks), make([][]int, tasks)
	numbers, threads := make(map[string]int), make(map[string]int)
	for i, w := range a.Workers {
		if threads[w.Process] == 0 {
			numbers[w.Process] = len(numbers)
		}
		s.processes[i], s.ranks[i] = numbers[w.Process], threads[w.Process]*n+i
		threads[w.Process]++
		for _, t := range w.Active {
			s.previousOwner[s.taskIndex(t)] = []int{i}
		}
		for _, t := range w.Standby {
			s.stateHolders[s.taskIndex(t)] = append(s.stateHolders[s.taskIndex(t)], i)
		}
	}
	return s
}

func (s *taskAssigner) taskIndex(t Partition) int { return s.firstTaskIndex[t.Topic] + int(t.Index) }

// canHoldTask reports whether no worker in the process of w holds t.
func (s *taskAssigner) canHoldTask(w int, t Partition) bool {
	return !slices.Contains(s.holderProcesses[s.taskIndex(t)], s.processes[w])
}

// listTasks returns either the stateful or the stateless tasks.
func (s *taskAssigner) listTasks(stateful bool) (all []Partition) {
	for i, sub := range s.Subtopologies {
		for t := range sub.Tasks {
			if sub.Stateful == stateful {
				all = append(all, Partition{i, t})
			}
		}
	}
	return all
}

func (s *taskAssigner) assignTask(w int, t Partition, active bool) {
	if s.loads[w]++; active {
		s.assignments[w].Active = append(s.assignments[w].Active, t)
	} else {
		s.assignments[w].Standby = append(s.assignments[w].Standby, t)
	}
	s.holderProcesses[s.taskIndex(t)] = append(s.holderProcesses[s.taskIndex(t)], s.processes[w])
}

// assignActive assigns tasks to their previous owners, then to workers with local state, then to
// the least loaded workers.
func (s *taskAssigner) assignActive(all []Partition) {
	limit := s.quotaWith(len(all))
	for _, n := range s.loads {
		limit.recordLoad(n)
	}
	// Interleave the subtopologies, so that a worker above its quota releases tasks of each.
	slices.SortStableFunc(all, func(a, b Partition) int { return cmp.Compare(a.Index, b.Index) })
	tryAssign := func(t Partition, candidates ...int) bool {
		w, ok := s.leastLoadedCandidate(t, candidates, limit.perWorker)
		if ok {
			s.assignTask(w, t, true)
			limit.recordLoad(s.loads[w])
		}
		return ok
	}
	all = slices.DeleteFunc(all, func(t Partition) bool { return tryAssign(t, s.previousOwner[s.taskIndex(t)]...) })
	all = slices.DeleteFunc(all, func(t Partition) bool { return tryAssign(t, s.stateHolders[s.taskIndex(t)]...) })
	slices.SortFunc(all, comparePartitions) // distribute each subtopology round-robin
	s.buildProcessHeap()
	for _, t := range all {
		s.assignToLeastLoaded(t, true)
	}
}

// assignStandbys assigns standbys to workers with local state, then to the least loaded workers.
// Client tags take precedence if configured.
func (s *taskAssigner) assignStandbys() {
	all := s.listTasks(true)
	if s.Standbys == 0 || len(all) == 0 {
		return
	}
	if len(s.Workers[0].Tags) > 0 && len(all)*s.Standbys*len(s.Workers) <= maxTagComparisons {
		s.assignStandbysByTags()
		return
	}
	limit := s.quotaWith(len(all) * s.Standbys)
	var rest []Partition
	for _, t := range all {
		candidates := slices.Concat(s.previousOwner[s.taskIndex(t)], s.stateHolders[s.taskIndex(t)])
		for range s.Standbys {
			w, ok := s.leastLoadedCandidate(t, candidates, limit.perWorker)
			if !ok {
				rest = append(rest, t)
				continue
			}
			s.assignTask(w, t, false)
			limit.recordLoad(s.loads[w])
		}
	}
	s.buildProcessHeap()
	for _, t := range rest {
		s.assignToLeastLoaded(t, false)
	}
}

// leastLoadedCandidate returns the least loaded candidate that is below limit and can hold t.
func (s *taskAssigner) leastLoadedCandidate(t Partition, candidates []int, limit int) (best int, ok bool) {
	for _, w := range candidates {
		if s.loads[w] < limit && s.canHoldTask(w, t) && (!ok || s.loads[w] < s.loads[best]) {
			best, ok = w, true
		}
	}
	return best, ok
}

// assignToLeastLoaded assigns t to the least loaded eligible worker, if any. It checks one worker
// per process, so processes with many threads are cheap to skip.
func (s *taskAssigner) assignToLeastLoaded(t Partition, active bool) {
	var popped []*process
	for s.processHeap.Len() > 0 {
		p := heap.Pop(s.processHeap).(*process)
		popped = append(popped, p)
		if w := p.items[0]; s.canHoldTask(w, t) {
			s.assignTask(w, t, active)
			heap.Fix(p, 0)
			break
		}
	}
	for _, p := range popped {
		heap.Push(s.processHeap, p)
	}
}

func (s *taskAssigner) buildProcessHeap() {
	s.processHeap = &minHeap[*process]{less: func(a, b *process) bool { return s.isLessLoaded(a.items[0], b.items[0]) }}
	for w, number := range s.processes {
		if number == len(s.processHeap.items) {
			s.processHeap.items = append(s.processHeap.items, &process{less: s.isLessLoaded})
		}
		s.processHeap.items[number].items = append(s.processHeap.items[number].items, w)
	}
	for _, p := range s.processHeap.items {
		heap.Init(p)
	}
	heap.Init(s.processHeap)
}

// isLessLoaded orders workers by task count, then by rank.
func (s *taskAssigner) isLessLoaded(a, b int) bool {
	return cmp.Or(cmp.Compare(s.loads[a], s.loads[b]), cmp.Compare(s.ranks[a], s.ranks[b])) < 0
}

// process is a heap of the workers in one process.
type process = minHeap[int]

// minHeap implements heap.Interface using less.
type minHeap[T any] struct {
	items []T
	less  func(a, b T) bool
}

func (h *minHeap[T]) Len() int           { return len(h.items) }
func (h *minHeap[T]) Less(i, j int) bool { return h.less(h.items[i], h.items[j]) }
func (h *minHeap[T]) Swap(i, j int)      { h.items[i], h.items[j] = h.items[j], h.items[i] }
func (h *minHeap[T]) Push(x any)         { h.items = append(h.items, x.(T)) }

func (h *minHeap[T]) Pop() any {
	last := h.items[len(h.items)-1]
	h.items = h.items[:len(h.items)-1]
	return last
}

// taskQuota tracks the per-worker limit as the remaining tasks are divided among the remaining
// workers. Workers that fill first receive the remainder.
type taskQuota struct{ tasks, workers, perWorker int }

// quotaWith returns the quota for the tasks assigned so far plus the given number.
func (s *taskAssigner) quotaWith(tasks int) *taskQuota {
	for _, n := range s.loads {
		tasks += n
	}
	p := &taskQuota{tasks: tasks, workers: len(s.Workers)}
	p.recompute()
	return p
}

func (p *taskQuota) recompute() {
	if p.perWorker = 0; p.workers > 0 {
		p.perWorker = (p.tasks + p.workers - 1) / p.workers
	}
}

// recordLoad updates the quota after a worker's task count reaches n.
func (p *taskQuota) recordLoad(n int) {
	if n == p.perWorker {
		p.tasks, p.workers = p.tasks-n, p.workers-1
		p.recompute()
	}
}
