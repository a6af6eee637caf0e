package assignor

import (
	"cmp"
	"slices"
)

// mostCompared is how often a worker is looked at for a copy: it is done within a coordinator's
// turn. Beyond that tags do not count.
const mostCompared = 5_000_000

// apart gives copies to workers whose tags differ from those of who has the task already, in as
// many as can be; among those to who has its state, and else to who has least.
func (s *sharing) apart() {
	tasks := s.tasks(true)
	total := len(tasks) * s.Standbys
	for _, n := range s.loads {
		total += n
	}
	fair := newPart(total, len(s.Workers)).each
	for _, t := range tasks {
		for range s.Standbys {
			if w := s.furthest(t, fair); w >= 0 {
				s.give(w, t, false)
			}
		}
	}
}

// furthest is the best worker for another copy of a task, -1 if nobody may have one.
func (s *sharing) furthest(t Partition, fair int) int {
	has := s.holders(t)
	had := slices.Concat(s.did[s.number(t)], s.knows[s.number(t)])
	best, of := -1, [3]int{}
	for w := range s.Workers {
		if !s.may(w, t) {
			continue
		}
		moves := 1
		if s.loads[w] < fair && slices.Contains(had, w) {
			moves = 0
		}
		is := [3]int{s.alike(w, has), moves, s.loads[w]}
		if best < 0 || cmp.Or(slices.Compare(is[:], of[:]), cmp.Compare(s.ranks[w], s.ranks[best])) < 0 {
			best, of = w, is
		}
	}
	return best
}

// holders are the tags of all that have a task.
func (s *sharing) holders(t Partition) (all [][]string) {
	for _, p := range s.at[s.number(t)] {
		all = append(all, s.Workers[slices.Index(s.processes, p)].Tags)
	}
	return all
}

// alike counts the tags that a worker has in common with others.
func (s *sharing) alike(w int, others [][]string) (n int) {
	for _, tags := range others {
		for i, value := range s.Workers[w].Tags {
			if value == tags[i] {
				n++
			}
		}
	}
	return n
}
