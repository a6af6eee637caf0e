package raft

import "math"

// maxFruitlessRounds is the number of rounds without improvement after which a learner is as close
// to the leader as it will get.
const maxFruitlessRounds = 10

// catchUpRounds measures a learner's lag in time, because a few large entries can take minutes on a
// slow link, and commits may have to wait for a new voter.
//
// A round ends when the learner has the entries that were committed when the round began. Rounds
// become shorter while the learner gains on the writes (Ongaro, "Consensus: Bridging Theory and
// Practice", section 4.2.1). Durations are in ticks.
type catchUpRounds struct {
	target    uint64 // index that ends the current round
	startedAt uint64

	previous  uint64 // duration of the last round, or math.MaxUint64 during the first
	shortest  uint64
	fruitless int // long rounds since the shortest
}

func newCatchUpRounds(commit, now uint64) catchUpRounds {
	return catchUpRounds{target: commit, startedAt: now, previous: math.MaxUint64, shortest: math.MaxUint64}
}

// observe records the learner's match index, and reports whether it may become a voter. That is the
// case if it lags by at most maxLag ticks. It is also the case if further waiting is useless, so
// that producers that saturate the link cannot prevent a move.
func (c *catchUpRounds) observe(match, commit, now, maxLag uint64) (isReady bool) {
	if match >= c.target {
		c.endRound(now-c.startedAt, maxLag)
		c.target = commit
		c.startedAt = now
	}

	isClose := max(c.previous, now-c.startedAt) <= maxLag
	return match >= commit || isClose || c.fruitless >= maxFruitlessRounds
}

func (c *catchUpRounds) endRound(duration, maxLag uint64) {
	if duration < c.shortest || duration <= maxLag {
		c.shortest = duration
		c.fruitless = 0
	} else {
		c.fruitless++
	}
	c.previous = duration
}
