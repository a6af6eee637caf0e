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

	// Assign the stateful tasks first, so that they are balanced on their own and not only as part
	// of the total.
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
	s.holderProcesses = make([][]int, tasks)
	s.previousOwner = make([][]int, tasks)
	s.stateHolders = make([][]int, tasks)

	processIndexes := make(map[string]int)
	threads := make(map[string]int)
	for i, w := range a.Workers {
		if threads[w.Process] == 0 {
			processIndexes[w.Process] = len(processIndexes)
		}
		s.processes[i] = processIndexes[w.Process]
		s.ranks[i] = threads[w.Process]*n + i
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

func (ta *taskAssigner) taskIndex(t Partition) int { return ta.firstTaskIndex[t.Topic] + int(t.Index) }

// canHoldTask reports whether no worker in the process of w holds t.
func (ta *taskAssigner) canHoldTask(w int, t Partition) bool {
	return !slices.Contains(ta.holderProcesses[ta.taskIndex(t)], ta.processes[w])
}

// listTasks returns either the stateful or the stateless tasks.
func (ta *taskAssigner) listTasks(stateful bool) (all []Partition) {
	for i, sub := range ta.Subtopologies {
		for t := range sub.Tasks {
			if sub.Stateful == stateful {
				all = append(all, Partition{Topic: i, Index: t})
			}
		}
	}
	return all
}

func (ta *taskAssigner) assignTask(w int, t Partition, active bool) {
	ta.loads[w]++
	if active {
		ta.assignments[w].Active = append(ta.assignments[w].Active, t)
	} else {
		ta.assignments[w].Standby = append(ta.assignments[w].Standby, t)
	}
	ta.holderProcesses[ta.taskIndex(t)] = append(ta.holderProcesses[ta.taskIndex(t)], ta.processes[w])
}

// assignActive assigns tasks to their previous owners, then to workers with local state, then to
// the least loaded workers.
func (ta *taskAssigner) assignActive(all []Partition) {
	limit := ta.quotaWith(len(all))
	for _, n := range ta.loads {
		limit.recordLoad(n)
	}

	// Interleave the subtopologies, so that a worker above its quota releases tasks of each.
	slices.SortStableFunc(all, func(a, b Partition) int { return cmp.Compare(a.Index, b.Index) })
	tryAssign := func(t Partition, candidates ...int) bool {
		w, ok := ta.leastLoadedCandidate(t, candidates, limit.perWorker)
		if ok {
			ta.assignTask(w, t, true)
			limit.recordLoad(ta.loads[w])
		}
		return ok
	}
	all = slices.DeleteFunc(all, func(t Partition) bool { return tryAssign(t, ta.previousOwner[ta.taskIndex(t)]...) })
	all = slices.DeleteFunc(all, func(t Partition) bool { return tryAssign(t, ta.stateHolders[ta.taskIndex(t)]...) })

	slices.SortFunc(all, comparePartitions) // distribute each subtopology round-robin
	ta.buildProcessHeap()
	for _, t := range all {
		ta.assignToLeastLoaded(t, true)
	}
}

// assignStandbys assigns standbys to workers with local state, then to the least loaded workers.
// Client tags take precedence if configured.
func (ta *taskAssigner) assignStandbys() {
	all := ta.listTasks(true)
	if ta.Standbys == 0 || len(all) == 0 {
		return
	}

	comparisons := len(all) * ta.Standbys * len(ta.Workers)
	if len(ta.Workers[0].Tags) > 0 && comparisons <= maxTagComparisons {
		ta.assignStandbysByTags()
		return
	}

	limit := ta.quotaWith(len(all) * ta.Standbys)
	var rest []Partition
	for _, t := range all {
		candidates := slices.Concat(ta.previousOwner[ta.taskIndex(t)], ta.stateHolders[ta.taskIndex(t)])
		for range ta.Standbys {
			w, ok := ta.leastLoadedCandidate(t, candidates, limit.perWorker)
			if !ok {
				rest = append(rest, t)
				continue
			}
			ta.assignTask(w, t, false)
			limit.recordLoad(ta.loads[w])
		}
	}

	ta.buildProcessHeap()
	for _, t := range rest {
		ta.assignToLeastLoaded(t, false)
	}
}

// leastLoadedCandidate returns the least loaded candidate that is below limit and can hold t.
func (ta *taskAssigner) leastLoadedCandidate(t Partition, candidates []int, limit int) (best int, ok bool) {
	for _, w := range candidates {
		eligible := ta.loads[w] < limit && ta.canHoldTask(w, t)
		if eligible && (!ok || ta.loads[w] < ta.loads[best]) {
			best, ok = w, true
		}
	}
	return best, ok
}

// assignToLeastLoaded assigns t to the least loaded eligible worker, if any. It checks one worker
// per process, so processes with many threads are cheap to skip.
func (ta *taskAssigner) assignToLeastLoaded(t Partition, active bool) {
	var popped []*process
	for ta.processHeap.Len() > 0 {
		p := heap.Pop(ta.processHeap).(*process)
		popped = append(popped, p)
		if w := p.items[0]; ta.canHoldTask(w, t) {
			ta.assignTask(w, t, active)
			heap.Fix(p, 0)
			break
		}
	}

	for _, p := range popped {
		heap.Push(ta.processHeap, p)
	}
}

func (ta *taskAssigner) buildProcessHeap() {
	ta.processHeap = &minHeap[*process]{less: func(a, b *process) bool {
		return ta.isLessLoaded(a.items[0], b.items[0])
	}}

	for w, number := range ta.processes {
		if number == len(ta.processHeap.items) {
			ta.processHeap.items = append(ta.processHeap.items, &process{less: ta.isLessLoaded})
		}
		ta.processHeap.items[number].items = append(ta.processHeap.items[number].items, w)
	}

	for _, p := range ta.processHeap.items {
		heap.Init(p)
	}
	heap.Init(ta.processHeap)
}

// isLessLoaded orders workers by task count, then by rank.
func (ta *taskAssigner) isLessLoaded(a, b int) bool {
	return cmp.Or(cmp.Compare(ta.loads[a], ta.loads[b]), cmp.Compare(ta.ranks[a], ta.ranks[b])) < 0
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
func (ta *taskAssigner) quotaWith(tasks int) *taskQuota {
	for _, n := range ta.loads {
		tasks += n
	}
	p := &taskQuota{tasks: tasks, workers: len(ta.Workers)}
	p.recompute()
	return p
}

func (q *taskQuota) recompute() {
	q.perWorker = 0
	if q.workers > 0 {
		q.perWorker = (q.tasks + q.workers - 1) / q.workers
	}
}

// recordLoad updates the quota after a worker's task count reaches n.
func (q *taskQuota) recordLoad(n int) {
	if n == q.perWorker {
		q.tasks = q.tasks - n
		q.workers = q.workers - 1
		q.recompute()
	}
}
