package raft

import (
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// TargetMembers is the desired membership of a Raft group. Unlisted members are removed.
type TargetMembers struct {
	Voters   []storage.ReplicaID // in order of leader preference
	Learners []storage.ReplicaID // permanent learners
	// Joined lists the target replicas that the metadata records as having joined. They are never
	// re-added after removal: once the removal is reported, the metadata retires the ID and the
	// node deletes the replica, even if it has become a member again.
	Joined []storage.ReplicaID
	// Lost lists the departing replicas that will never vote again.
	Lost []storage.ReplicaID
	// Racks holds the rack of each current or future member whose rack is known.
	Racks map[storage.ReplicaID]string
}

// MemberHealth is the leader's assessment of a member for planning membership changes.
type MemberHealth struct {
	Reachable  bool // recently active and close to the log end
	Promotable bool // reachable for long enough to become a voter
}

// reconfigStep is the leader's next step towards the target membership. At most one of change and
// transfer is set.
type reconfigStep struct {
	change *raftpb.ConfChangeV2
	// transfer is the transferee. A departing leader transfers leadership instead of removing
	// itself.
	transfer storage.ReplicaID
	// waitReason is the awaited condition if no step is possible. It is empty if the target is
	// reached.
	waitReason string
}

// nextReconfigStep plans the next step towards w. New members join as learners. Once all have caught
// up, one change promotes them and removes the departing voters. A mixture of old and new voters
// could have a majority in one rack although neither set does (invariant 23). A quorum of the new
// voters must be reachable, because a change that cannot commit blocks all later entries.
func nextReconfigStep(
	conf *raftpb.ConfState, w TargetMembers, self storage.ReplicaID, health map[storage.ReplicaID]MemberHealth,
) reconfigStep {
	planner := reconfigPlanner{
		voters:   toReplicaIDs(conf.GetVoters()),
		learners: toReplicaIDs(conf.GetLearners()),
		target:   w,
		self:     self,
		health:   health,
	}

	switch {
	case conf.GetAutoLeave():
		return reconfigStep{waitReason: "the joint configuration ends"}
	case !slices.Contains(planner.voters, self):
		return planner.chooseTransferee()
	case len(conf.GetVotersOutgoing()) > 0:
		// An empty change leaves the joint configuration.
		return reconfigStep{change: &raftpb.ConfChangeV2{}}
	}

	if changes := planner.learnerChanges(); len(changes) > 0 {
		return reconfigStep{change: &raftpb.ConfChangeV2{Changes: changes}}
	}

	promote, missing := planner.promotableLearners()
	drop := slices.DeleteFunc(slices.Clone(planner.voters), func(r storage.ReplicaID) bool {
		return slices.Contains(w.Voters, r)
	})
	if missing > 0 {
		promote, drop = planner.earlyChanges(promote)
	}

	switch {
	case len(promote)+len(drop) > 0:
		return planner.changeVoters(promote, drop)
	case missing > 0:
		return reconfigStep{waitReason: fmt.Sprintf("the new replicas catch up (%d remaining)", missing)}
	case !w.Matches(conf):
		return reconfigStep{waitReason: "the metadata assigns a replacement for a removed replica"}
	}
	return reconfigStep{}
}

// reconfigPlanner holds a group's current membership, without outgoing voters, and its target.
type reconfigPlanner struct {
	voters, learners []storage.ReplicaID
	target           TargetMembers
	self             storage.ReplicaID
	health           map[storage.ReplicaID]MemberHealth
}

func toReplicaIDs(ids []uint64) []storage.ReplicaID {
	out := make([]storage.ReplicaID, len(ids))
	for i, id := range ids {
		out[i] = storage.ReplicaID(id)
	}
	return out
}

func newConfChange(t raftpb.ConfChangeType, r storage.ReplicaID) *raftpb.ConfChangeSingle {
	return &raftpb.ConfChangeSingle{Type: t.Enum(), NodeId: new(uint64(r))}
}

// learnerChanges returns the changes that do not affect the quorum: adding new members as learners
// and removing unwanted learners. Previously removed replicas are skipped; the metadata assigns
// replacements.
func (p *reconfigPlanner) learnerChanges() (changes []*raftpb.ConfChangeSingle) {
	for _, wanted := range [][]storage.ReplicaID{p.target.Voters, p.target.Learners} {
		for _, r := range wanted {
			isMember := slices.Contains(p.voters, r) || slices.Contains(p.learners, r)
			if !isMember && !slices.Contains(p.target.Joined, r) {
				changes = append(changes, newConfChange(raftpb.ConfChangeAddLearnerNode, r))
			}
		}
	}

	for _, r := range p.learners {
		if !slices.Contains(p.target.Voters, r) && !slices.Contains(p.target.Learners, r) {
			changes = append(changes, newConfChange(raftpb.ConfChangeRemoveNode, r))
		}
	}
	return changes
}

// promotableLearners returns the learners ready for promotion and the number of target voters still
// catching up.
func (p *reconfigPlanner) promotableLearners() (promote []storage.ReplicaID, missing int) {
	for _, r := range p.target.Voters {
		switch {
		case slices.Contains(p.voters, r):
			// A voter needs no promotion.
		case p.health[r].Promotable:
			promote = append(promote, r)
		default:
			missing++
		}
	}
	return promote, missing
}

// minFaultTolerantVoters is the smallest number of voters that tolerates a failure.
const minFaultTolerantVoters = 3

// earlyChanges returns the changes that need not wait for the remaining learners, because they
// cannot reduce fault tolerance. Ready learners replace lost voters, enlarge a group that tolerates
// no failure, and relieve a rack that the quorum depends on.
func (p *reconfigPlanner) earlyChanges(ready []storage.ReplicaID) (promote, drop []storage.ReplicaID) {
	// Prefer the learners in the racks with the fewest voters.
	slices.SortStableFunc(ready, func(a, b storage.ReplicaID) int {
		return cmp.Compare(p.votersInRackOf(a), p.votersInRackOf(b))
	})

	// Each removal is paired with a promotion, so that the number of voters does not shrink.
	for _, r := range p.voters {
		if slices.Contains(p.target.Lost, r) && len(drop) < len(ready) {
			drop = append(drop, r)
		}
	}
	if len(p.voters) < min(minFaultTolerantVoters, len(p.target.Voters)) {
		return ready, drop
	}
	if len(drop) == 0 && len(ready) > 0 {
		drop = p.crowdedVoterToReplace(ready[0])
	}
	return ready[:len(drop)], drop
}

// crowdedVoterToReplace returns at most one departing voter whose rack the quorum depends on, if
// its replacement by learner spreads the voters more evenly. Such a rack can result from the early
// replacement of a lost voter.
func (p *reconfigPlanner) crowdedVoterToReplace(learner storage.ReplicaID) []storage.ReplicaID {
	for _, r := range p.voters {
		inRack := p.votersInRackOf(r)
		isDeparting := !slices.Contains(p.target.Voters, r)
		quorumNeedsRack := 2*inRack >= len(p.voters)
		improvesSpread := p.votersInRackOf(learner)+1 < inRack
		if isDeparting && quorumNeedsRack && improvesSpread {
			return []storage.ReplicaID{r}
		}
	}
	return nil
}

// votersInRackOf returns the number of intact voters in the rack of member, or 0 if it has no rack.
func (p *reconfigPlanner) votersInRackOf(member storage.ReplicaID) (n int) {
	rack := p.target.Racks[member]
	if rack == "" {
		return 0
	}

	for _, r := range p.voters {
		if p.target.Racks[r] == rack && !slices.Contains(p.target.Lost, r) {
			n++
		}
	}
	return n
}

// changeVoters returns a single change that promotes the learners in promote and demotes or removes
// the voters in drop. It waits if the new voters lack a reachable quorum.
//
// A departing leader transfers leadership first if no learner is promoted. Otherwise it enters
// a joint configuration, transfers leadership to a new voter, and that voter completes the change.
func (p *reconfigPlanner) changeVoters(promote, drop []storage.ReplicaID) reconfigStep {
	voters, reachable := 0, 0
	for _, r := range append(slices.Clone(p.voters), promote...) {
		if slices.Contains(drop, r) {
			continue
		}
		voters++
		if r == p.self || p.health[r].Reachable {
			reachable++
		}
	}
	if reachable <= voters/2 {
		return reconfigStep{
			waitReason: fmt.Sprintf("a quorum of the new voters is reachable (currently %d of %d)", reachable, voters),
		}
	}

	c := &raftpb.ConfChangeV2{}
	if slices.Contains(drop, p.self) {
		if len(promote) == 0 {
			return p.chooseTransferee()
		}

		// By default, etcd/raft would leave the joint configuration automatically, and so remove
		// this leader before it has transferred leadership.
		c.Transition = raftpb.ConfChangeTransitionJointExplicit.Enum()
	}

	for _, r := range promote {
		c.Changes = append(c.Changes, newConfChange(raftpb.ConfChangeAddNode, r))
	}
	for _, r := range drop {
		kind := raftpb.ConfChangeRemoveNode
		if slices.Contains(p.target.Learners, r) {
			kind = raftpb.ConfChangeAddLearnerNode
		}
		c.Changes = append(c.Changes, newConfChange(kind, r))
	}
	return reconfigStep{change: c}
}

// chooseTransferee selects a reachable voter to succeed a departing or removed leader.
func (p *reconfigPlanner) chooseTransferee() reconfigStep {
	for _, r := range append(slices.Clone(p.target.Voters), p.voters...) {
		if slices.Contains(p.voters, r) && p.health[r].Reachable && r != p.self {
			return reconfigStep{transfer: r}
		}
	}
	return reconfigStep{waitReason: "another voter is reachable for leadership transfer"}
}
