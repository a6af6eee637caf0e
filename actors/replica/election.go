package replica

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// eager is the short way to a leader when there is known to be none: replicas campaign one after
// another in the order of preference instead of waiting for an election timeout, the first at once.
//
// Its time is counted in turns that bring ticks.
type eager struct {
	on    bool
	rank  int // how many replicas are to try before this one
	wait  int // to the next try
	again int // from the next try to the one after it
	votes int // since others were asked for their votes
	no    int // how many have refused theirs
	gone  int // how many voters are known to be away

	tied uint64 // the last term in which it stood together with a replica of a lower id
}

// nobody is no node.
const nobody metadata.NodeID = -1

// Ticks between the first tries of two neighbours in rank, and between two tries of one replica.
// The first in rank tries again at once: its first try fails if the others are not there yet or
// have not noticed yet that the leader is gone. When a shard begins, the next waits longer for it,
// because a leader that is not the preferred one would hand over a moment later, in the middle of
// the clients' first requests.
//
// Every try gets twice the time of the one before, for a new one ends the one under way: a vote
// takes as long as the others' disks need. Raft's own timer doubles the time of its votes, too, and
// goes on with everything else.
const (
	eagerStep  = 2
	firstStep  = 5
	firstAgain = 1
	eagerAgain = 6
	mostAgain  = 384
)

// voteTicks is how long votes are counted at least before another try may end that. Two candidates
// of three whose third is gone may each have one vote, and would wait for an election timeout.
const voteTicks = 6

// voting is how long votes are counted by now. The others' disks may be as slow as this one.
func (a *Actor) voting() int { return max(voteTicks, a.eager.again) + 2*a.replica.Took() }

// pace is how many ticks count as one by now. It doubles like the time between tries: however much
// slower one disk is than another, two replicas do not stand together for ever.
func (e *eager) pace() int { return max(1, e.again/eagerAgain) }

// behind is how many ticks this replica leaves to those before it in rank.
func (e *eager) behind() int { return e.rank * eagerStep * e.pace() }

// lookForLeader campaigns when it is this replica's turn. To be called when time has passed, behind
// all that came with it.
func (a *Actor) lookForLeader() {
	e := &a.eager
	switch {
	case !e.on:
		return
	case a.resting || a.replica.Led():
		e.on = false
		return
	case !a.replica.Durable():
		return // its own vote is on its way to the disk: nobody was asked yet, or another is to have it
	case a.replica.Voting():
		if e.votes++; e.votes <= a.voting()+e.behind() {
			return
		}
		e.wait = 0
	}
	e.votes, e.no = 0, 0
	if e.wait--; e.wait <= 0 {
		e.wait, e.again = e.again, min(2*e.again, mostAgain)
		a.replica.Campaign()
	}
}

// hear takes note of another replica's part in an election.
func (a *Actor) hear(m *raftpb.Message) {
	if a.eager.on && a.rival(m) {
		a.giveWay(m)
	}
	switch e := &a.eager; {
	case !e.on:
	case m.GetType() == raftpb.MsgVoteResp && m.GetReject() && m.GetTerm() == a.status.Term:
		e.no++
		// two of three may have voted for themselves, and then nobody wins
		if voters := len(a.replica.Members().GetVoters()); voters-e.gone-e.no <= voters/2 {
			e.votes = max(e.votes, a.voting()-e.pace())
		}
	case (m.GetType() == raftpb.MsgPreVote || m.GetType() == raftpb.MsgVote) && a.replica.Matched(m):
		e.wait = max(e.wait, patience+e.behind()) // it can win
	}
}

// rival reports whether a message asks for votes in the term in which this replica stands itself.
func (a *Actor) rival(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgVote && a.replica.Voting() && m.GetTerm() == a.replica.Status().Term
}

// giveWay puts this replica behind all others if it stands together with one of a lower id, and not
// for the first time. Ranks come from what each node knows, so two may have the same: they would
// split every vote, and always try again before raft's own timer, which has chance in it, parts
// them. Ids are the same for everybody.
func (a *Actor) giveWay(request *raftpb.Message) {
	e, term := &a.eager, request.GetTerm()
	if request.GetFrom() > uint64(a.ref.Replica) {
		return
	}
	if e.tied != 0 && e.tied != term {
		e.rank += len(a.members)
	}
	e.tied = term
}

// seek begins to look for a leader. skip is a node whose replicas are known to be down.
func (a *Actor) seek(skip metadata.NodeID) {
	rank := 0
	for _, m := range a.members {
		if m.Replica == a.ref.Replica {
			break
		}
		if m.Node != skip {
			rank++
		}
	}
	step, gone := eagerStep, 1
	if skip == nobody {
		step, gone = firstStep, 0
	}
	a.eager = eager{on: true, rank: rank, wait: rank * step, again: eagerAgain, gone: gone}
	if rank == 0 && !a.resting {
		a.eager.wait, a.eager.again = firstAgain, firstAgain
		a.replica.Campaign()
	}
}

// patience is how many ticks an election is given that another replica has begun.
const patience = 3

// bereaved looks for a leader soon if the election comes to nothing for whose sake this replica has
// just forgotten its leader. An election timeout would be twelve ticks and more, in which the shard
// does nothing.
func (a *Actor) bereaved() {
	rank := max(slices.IndexFunc(a.members, func(m Member) bool { return m.Replica == a.ref.Replica }), 0)
	a.eager = eager{on: true, rank: rank, wait: patience + rank*eagerStep, again: eagerAgain, gone: 1}
}

// down looks for a new leader if the present one lived on a node that is gone.
func (a *Actor) down(node metadata.NodeID) {
	if a.status.Role == raft.Leader || a.status.Leader == 0 || a.nodeOf(a.status.Leader) != node {
		return
	}
	a.replica.ForgetLeader()
	a.status.Leader = 0
	a.seek(node)
}
