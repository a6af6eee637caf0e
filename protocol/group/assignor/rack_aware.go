package assignor

import (
	"cmp"
	"slices"
)

// maxTagComparisons limits the cost of tag-aware assignment, which runs in the coordinator actor.
// Tags are ignored above this limit.
const maxTagComparisons = 5_000_000

// assignStandbysByTags places each standby on the worker that shares the fewest tags with the
// task's holders. Ties prefer existing local state, then the lowest load.
func (s *taskAssigner) assignStandbysByTags() {
	tasks := s.listTasks(true)
	fairLoad := s.quotaWith(len(tasks) * s.Standbys).perWorker
	for _, t := range tasks {
		for range s.Standbys {
			if w := s.mostDiverseWorker(t, fairLoad); w >= 0 {
				s.assignTask(w, t, false)
			}
		}
	}
}

// mostDiverseWorker returns the best worker for another standby of t, or -1 if no worker is
// eligible.
func (s *taskAssigner) mostDiverseWorker(t Partition, fairLoad int) int {
	tags := s.holderTags(t)
	previous := slices.Concat(s.previousOwner[s.taskIndex(t)], s.stateHolders[s.taskIndex(t)])
	best, bestCost := -1, [3]int{}
	for w := range s.Workers {
		if !s.canHoldTask(w, t) {
			continue
		}
		moves := 1
		if s.loads[w] < fairLoad && slices.Contains(previous, w) {
			moves = 0
		}
		cost := [3]int{s.countSharedTags(w, tags), moves, s.loads[w]}
		if best < 0 || cmp.Or(slices.Compare(cost[:], bestCost[:]), cmp.Compare(s.ranks[w], s.ranks[best])) < 0 {
			best, bestCost = w, cost
		}
	}
	return best
}

// holderTags returns the tags of each process that holds t.
func (s *taskAssigner) holderTags(t Partition) (all [][]string) {
	for _, p := range s.holderProcesses[s.taskIndex(t)] {
		all = append(all, s.Workers[slices.Index(s.processes, p)].Tags)
	}
	return all
}

// countSharedTags returns the total number of tag values that worker w shares with the given tag
// lists.
func (s *taskAssigner) countSharedTags(w int, others [][]string) (n int) {
	for _, tags := range others {
		for i, value := range s.Workers[w].Tags {
			if value == tags[i] {
				n++
			}
		}
	}
	return n
}
