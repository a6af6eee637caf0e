package raft

import "go.etcd.io/raft/v3"

// etcd/raft restarts an election after one to two election timeouts. An election needs a sync on
// the candidate and then on its voters, so no fixed timeout suffices for slow disks. Therefore:
//   - A leaderless replica does not tick while it has a write in flight. It can neither win nor
//     vote until then, and would only disrupt other candidates.
//   - The timeout grows with the latency of the candidate's last write.
//   - The timeout doubles with each consecutive campaign until a leader is elected.

// maxElectionBackoffShift is the maximum number of election timeout doublings, which yields about
// one minute.
const maxElectionBackoffShift = 5

// trackElectionAttempts counts consecutive campaigns and resets the count when a leader is known.
func (r *Replica) trackElectionAttempts(s *raft.SoftState) {
	switch {
	case s.Lead != raft.None:
		r.electionAttempts = 0
	case s.RaftState == raft.StateCandidate:
		r.electionAttempts++
	}
}

// shouldSkipTick reports whether to withhold this tick from etcd/raft to extend the election
// timeout for a slow leader or slow disks.
func (r *Replica) shouldSkipTick() bool {
	switch {
	case r.HasLeader():
		return r.isWaitingForLeader()
	case !r.Durable():
		return true
	case !r.IsCandidate():
		return false
	}

	backoff := 1 << min(max(r.electionAttempts-1, 0), maxElectionBackoffShift)
	diskDelay := 2 * r.lastWriteTicks / r.limits.ElectionTicks
	slowdown := uint64(backoff + diskDelay)

	// etcd/raft receives one of every slowdown ticks, which multiplies its timeout by that factor.
	elapsed := r.tracker.now - r.tracker.since
	return elapsed%slowdown != 0
}
