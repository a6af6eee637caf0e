package replica

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// fastElection speeds up failover when this replica knows no leader: when the leader's node fails,
// when an election has cleared the known leader, and when the replica starts.
//
// Raft's own timer waits at least 12 ticks, and the winner is random. Here, the replicas campaign
// in the order of the assignment instead, which favors the preferred leader (ADR 5). The first one
// starts as soon as it has an election permit, unless it is draining or another election may be in
// progress. Each later one leaves its predecessors time to win, so that they do not split the vote.
//
// Only the timing changes. The votes follow the normal Raft rules, so a wrong rank or a false
// report of a failure cannot elect a replica that lacks committed entries.
//
// Time is measured in mailbox batches that contain ticks.
type fastElection struct {
	active       bool
	rank         int // number of replicas that campaign earlier
	waitTicks    int // ticks until the next attempt
	backoffTicks int // interval after the next attempt
	votingTicks  int // ticks since votes were requested
	rejections   int // rejected vote requests
	downVoters   int // voters known to be down

	lastSplitTerm uint64 // last term contested by a candidate with a lower ID
}

// noNode represents an unknown or absent node.
const noNode metadata.NodeID = -1

// Fast election delays, in ticks. Rank delays separate the first attempts of consecutive replicas,
// and backoffs separate the attempts of one replica. The first-ranked replica retries immediately,
// because its first attempt fails if its peers have not started or have not detected the leader
// failure. The rank delay is longer at startup, because a non-preferred leader would transfer
// leadership during the first client requests.
//
// The backoff doubles after each attempt, because a new attempt cancels the previous election and
// votes must wait for the peers' disks. The regular Raft election timer also backs off and
// continues to run.
const (
	rankDelayTicks        = 2
	startupRankDelayTicks = 5
	preferredBackoffTicks = 1
	initialBackoffTicks   = 6
	maxBackoffTicks       = 384
)

// minVoteTicks is the minimum wait for votes before a retry. Without retries, a split vote between
// the two survivors of three replicas would last a full election timeout.
const minVoteTicks = 6

// voteTimeoutTicks returns the current vote timeout. It assumes that peer disks may be as slow as
// the local disk.
func (a *Actor) voteTimeoutTicks() int {
	return max(minVoteTicks, a.election.backoffTicks) + 2*a.replica.LastWriteTicks()
}

// backoffFactor returns the multiplier for rank delays. It grows with the backoff, so candidates
// eventually stop colliding regardless of their relative disk latency.
func (e *fastElection) backoffFactor() int { return max(1, e.backoffTicks/initialBackoffTicks) }

// rankDelay returns the ticks reserved for higher-priority replicas to campaign.
func (e *fastElection) rankDelay() int { return e.rank * rankDelayTicks * e.backoffFactor() }

// maybeCampaign starts an election if this replica's delay has expired. Call it after processing
// all messages of a batch that contains ticks.
func (a *Actor) maybeCampaign() {
	e := &a.election
	switch {
	case !e.active:
		return
	case a.draining || a.replica.HasLeader():
		e.active = false
		return
	case !a.ref.holdsPermit():
		return
	case !a.replica.Durable():
		return // the local vote, for this replica or a peer, is not yet durable
	case a.replica.IsCandidate():
		// Another campaign would discard the votes that are on their way. Each needs a sync on the
		// voter, which can be slow when thousands of partitions elect together.
		e.votingTicks++
		if e.votingTicks <= a.voteTimeoutTicks()+e.rankDelay() {
			return
		}
		e.waitTicks = 0
	}

	e.votingTicks = 0
	e.rejections = 0

	e.waitTicks--
	if e.waitTicks <= 0 {
		e.waitTicks = e.backoffTicks
		e.backoffTicks = min(2*e.backoffTicks, maxBackoffTicks)
		a.replica.Campaign()
	}
}

// observeElectionMessage adjusts the fast election timers for a peer's vote request or response.
func (a *Actor) observeElectionMessage(m *raftpb.Message) {
	e := &a.election
	if !e.active {
		return
	}

	if a.isCompetingVoteRequest(m) {
		a.breakElectionTie(m)
	}

	isRejection := m.GetType() == raftpb.MsgVoteResp && m.GetReject() && m.GetTerm() == a.status.Term
	isVoteRequest := m.GetType() == raftpb.MsgPreVote || m.GetType() == raftpb.MsgVote
	switch {
	case isRejection:
		e.rejections++

		// Retry early if a split vote has made a quorum impossible.
		voters := len(a.replica.Members().GetVoters())
		possibleVotes := voters - e.downVoters - e.rejections
		if possibleVotes <= voters/2 {
			e.votingTicks = max(e.votingTicks, a.voteTimeoutTicks()-e.backoffFactor())
		}
	case isVoteRequest && a.replica.IsCandidateUpToDate(m):
		e.waitTicks = max(e.waitTicks, candidateGraceTicks+e.rankDelay()) // the sender can win
	}
}

// isCompetingVoteRequest reports whether m requests a vote in the term in which this replica is a
// candidate.
func (a *Actor) isCompetingVoteRequest(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgVote && a.replica.IsCandidate() && m.GetTerm() == a.replica.Status().Term
}

// breakElectionTie ranks this replica last if it repeatedly competes with a candidate that has a
// lower ID. Ranks derive from local metadata, so two replicas can have the same rank. They would
// split every vote and always retry before the randomized Raft timeout could separate them. Replica
// IDs provide an order that all nodes agree on.
func (a *Actor) breakElectionTie(request *raftpb.Message) {
	e := &a.election
	term := request.GetTerm()
	if request.GetFrom() > uint64(a.ref.Replica) {
		return
	}

	// A single split vote does not change the rank, so that the preferred replica can still win the
	// retry.
	if e.lastSplitTerm != 0 && e.lastSplitTerm != term {
		e.rank += len(a.members)
	}
	e.lastSplitTerm = term
}

// startFastElection schedules a campaign according to this replica's rank. skip is a node known to
// be down, or noNode.
func (a *Actor) startFastElection(skip metadata.NodeID) {
	rank := 0
	for _, m := range a.members {
		if m.Replica == a.ref.Replica {
			break
		}
		if m.Node != skip {
			rank++
		}
	}

	ticksPerRank := rankDelayTicks
	downVoters := 1
	if skip == noNode {
		ticksPerRank = startupRankDelayTicks
		downVoters = 0
	}

	a.election = fastElection{
		active:       true,
		rank:         rank,
		waitTicks:    rank * ticksPerRank,
		backoffTicks: initialBackoffTicks,
		downVoters:   downVoters,
	}

	if rank > 0 || a.draining {
		return
	}

	a.election.backoffTicks = preferredBackoffTicks
	a.requestPermit(false)
	if a.ref.holdsPermit() {
		a.election.waitTicks = preferredBackoffTicks
		a.replica.Campaign()
	}
}

// candidateGraceTicks is the time allowed for another candidate's election to finish.
const candidateGraceTicks = 3

// onLeaderLost schedules a fast election in case the election that cleared the known leader fails.
// Otherwise the Raft group would be unavailable for an election timeout of at least 12 ticks.
func (a *Actor) onLeaderLost() {
	isSelf := func(m Member) bool { return m.Replica == a.ref.Replica }
	rank := max(slices.IndexFunc(a.members, isSelf), 0)
	a.election = fastElection{
		active:       true,
		rank:         rank,
		waitTicks:    candidateGraceTicks + rank*rankDelayTicks,
		backoffTicks: initialBackoffTicks,
		downVoters:   1,
	}
}

// onNodeDown starts a fast election if the failed node hosted the current leader.
func (a *Actor) onNodeDown(node metadata.NodeID) {
	followsLeader := a.status.Role != raft.Leader && a.status.Leader != 0
	if !followsLeader || a.nodeOf(a.status.Leader) != node {
		return
	}

	// A follower that has recently heard from its leader ignores vote requests, so the survivors
	// must forget the leader to elect each other. Clear the cached status too. Otherwise,
	// onRoleOrTermChange could call onLeaderLost, which would replace this election with a slower
	// one.
	a.replica.ForgetLeader()
	a.status.Leader = 0
	a.startFastElection(node)
}
