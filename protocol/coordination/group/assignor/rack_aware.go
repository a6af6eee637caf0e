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
func (ta *taskAssigner) assignStandbysByTags() {
	tasks := ta.listTasks(true)
	fairLoad := ta.quotaWith(len(tasks) * ta.Standbys).perWorker
	for _, t := range tasks {
		for range ta.Standbys {
			if w := ta.mostDiverseWorker(t, fairLoad); w >= 0 {
				ta.assignTask(w, t, false)
			}
		}
	}
}

// mostDiverseWorker returns the best worker for another standby of t, or -1 if no worker is
// eligible.
func (ta *taskAssigner) mostDiverseWorker(t Partition, fairLoad int) int {
	tags := ta.holderTags(t)
	previous := slices.Concat(ta.previousOwner[ta.taskIndex(t)], ta.stateHolders[ta.taskIndex(t)])

	best, bestCost := -1, [3]int{}
	for w := range ta.Workers {
		if !ta.canHoldTask(w, t) {
			continue
		}

		moves := 1
		if ta.loads[w] < fairLoad && slices.Contains(previous, w) {
			moves = 0
		}

		// Costs compare lexicographically, so the elements are in order of importance.
		cost := [3]int{ta.countSharedTags(w, tags), moves, ta.loads[w]}
		if best < 0 || cmp.Or(slices.Compare(cost[:], bestCost[:]), cmp.Compare(ta.ranks[w], ta.ranks[best])) < 0 {
			best, bestCost = w, cost
		}
	}
	return best
}

// holderTags returns the tags of each process that holds t.
func (ta *taskAssigner) holderTags(t Partition) (all [][]string) {
	for _, p := range ta.holderProcesses[ta.taskIndex(t)] {
		all = append(all, ta.Workers[slices.Index(ta.processes, p)].Tags)
	}
	return all
}

// countSharedTags returns the total number of tag values that worker w shares with the given tag
// lists.
func (ta *taskAssigner) countSharedTags(w int, others [][]string) (n int) {
	for _, tags := range others {
		for i, value := range ta.Workers[w].Tags {
			if value == tags[i] {
				n++
			}
		}
	}
	return n
}
