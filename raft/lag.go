package raft

import "slices"

// maxCommitSamples bounds the memory of a commitHistory, however long the allowed lag is.
const maxCommitSamples = 128

// commitHistory determines which entries have been committed for longer than the allowed lag. It
// dates an entry by the first sample that covers it, so it never overestimates the entry's age.
type commitHistory struct {
	samples []commitSample // ascending by tick and by index
	overdue uint64         // a follower that lacks this index has exceeded the allowed lag
}

// commitSample states that the entries up to index were committed at or before tick.
type commitSample struct {
	tick  uint64
	index uint64
}

// advance records the commit index at tick now, and updates overdue. maxLag is in ticks.
func (h *commitHistory) advance(now, commit, maxLag uint64) {
	for len(h.samples) > 0 && now-h.samples[0].tick >= maxLag {
		h.overdue = h.samples[0].index
		h.samples = h.samples[1:]
	}

	if n := len(h.samples); n > 0 {
		last := h.samples[n-1]
		tooSoon := now-last.tick <= maxLag/maxCommitSamples
		if tooSoon || last.index == commit {
			return
		}
	}
	h.samples = append(h.samples, commitSample{tick: now, index: commit})
}

// discardThrough drops the samples of entries that all in-sync and readable members have, so that a
// partition without a lagging follower needs no history.
func (h *commitHistory) discardThrough(index uint64) {
	h.samples = slices.DeleteFunc(h.samples, func(s commitSample) bool { return s.index <= index })
}
