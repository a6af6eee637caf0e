// Package recovery plans the recovery of Raft groups that have permanently lost their quorum: which
// replica continues, which members are removed, and which data may be lost. A partition without a
// surviving replica is recreated (recreate.go). All functions are pure.
// The node's controller executes a plan after the operator confirms it.
package recovery

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Survivor is the persisted state of a remaining replica. It is sent between nodes as JSON.
type Survivor struct {
	RaftGroup     storage.RaftGroupID `json:"RaftGroup"`
	Replica       storage.ReplicaID   `json:"Replica"`
	Node          metadata.NodeID     `json:"Node"`
	Term          uint64              `json:"Term"` // highest term that the replica has seen
	LastTerm      uint64              `json:"LastTerm"`
	Last          uint64              `json:"Last"` // index of the last entry
	Commit        uint64              `json:"Commit"`
	HighWatermark int64               `json:"HighWatermark"`
	Voters        []storage.ReplicaID `json:"Voters"`
	// Voters and Learners are the configuration at the last entry
	Learners       []storage.ReplicaID `json:"Learners"`
	OutgoingVoters []storage.ReplicaID `json:"OutgoingVoters"` // set during joint consensus
	// CommittedVoters and CommittedOutgoingVoters are the configuration at the known commit index.
	// Raft uses it for quorums regardless of later entries.
	CommittedVoters         []storage.ReplicaID `json:"CommittedVoters,omitempty"`
	CommittedOutgoingVoters []storage.ReplicaID `json:"CommittedOutgoingVoters,omitempty"`
	// OutOfService marks a corrupt replica that has not been replaced; only its IDs are set.
	OutOfService bool `json:"OutOfService,omitempty"`
}

// IsBlank reports whether the replica has received no state, not even a configuration. A blank
// replica is never used for recovery.
func (s *Survivor) IsBlank() bool { return len(s.Voters)+len(s.OutgoingVoters) == 0 }

// Plan describes a recovery.
type Plan struct {
	ID            string // hash of the plan; changes with the cluster state
	Lost          []metadata.NodeID
	Steps         []Step       // Raft groups without quorum, __meta first
	Recreations   []Recreation // partitions without a surviving replica
	Unrecoverable []string     // partitions without a usable replica that must not be recreated
	Consequences  []string     // of the two preceding lists, and of the lost nodes' settings
	Intact        int          // number of Raft groups that need no recovery
}

// Step describes the recovery of one Raft group. It is sent between nodes as JSON.
type Step struct {
	RaftGroup     storage.RaftGroupID `json:"RaftGroup"`
	Name          string              `json:"Name"`
	Node          metadata.NodeID     `json:"Node"` // hosts the replica that continues
	Replica       storage.ReplicaID   `json:"Replica"`
	Lost          []storage.ReplicaID `json:"Lost"`
	Survivors     int                 `json:"Survivors"`
	Voters        int                 `json:"Voters"` // voter count before the recovery
	HighWatermark int64               `json:"HighWatermark"`
	// Uncommitted counts the entries after the known commit index. The recovery commits them.
	Uncommitted uint64 `json:"Uncommitted"`
	Term        uint64 `json:"Term"`
	// ExtraCommands are metadata commands appended atomically with the forced membership change.
	// They are set only during execution.
	ExtraCommands [][]byte `json:"ExtraCommands,omitempty"`
}

// NewPlan returns the recovery plan for the permanently lost nodes, given the replicas of all other
// nodes.
//
// If lost is empty, a replica counts as lost only if the metadata or its node reports that. Any
// other unreported replica may be on a node that is still starting, and excluding it could split
// the Raft group.
func NewPlan(image *metadata.Image, lost []metadata.NodeID, survivors []Survivor) Plan {
	return completePlan(image, planRaftGroups(image, lost, survivors))
}

func planRaftGroups(image *metadata.Image, lost []metadata.NodeID, survivors []Survivor) Plan {
	p := Plan{
		Lost:          slices.AppendSeq([]metadata.NodeID{}, slices.Values(lost)),
		Steps:         []Step{},
		Unrecoverable: []string{},
	}
	slices.Sort(p.Lost)

	isExpected := func(storage.ReplicaID) bool { return false }
	if len(lost) == 0 {
		isExpected = intactInMetadata(image)
	}

	byRaftGroup := make(map[storage.RaftGroupID][]Survivor)
	for _, s := range survivors {
		if !slices.Contains(lost, s.Node) && !s.IsBlank() {
			byRaftGroup[s.RaftGroup] = append(byRaftGroup[s.RaftGroup], s)
		}
	}

	discardable := discardableCorruptReplicas(image, survivors)
	mayReport := func(r storage.ReplicaID) bool { return isExpected(r) && !discardable[r] }
	for _, raftGroup := range slices.Sorted(maps.Keys(byRaftGroup)) { // __meta has ID 1, so it comes first
		if step, needed := planRaftGroup(image, lost, byRaftGroup[raftGroup], mayReport); needed {
			p.Steps = append(p.Steps, step)
		} else {
			p.Intact++
		}
	}

	clusterhealth.ForEachPartition(image, func(part *metadata.Partition) {
		isExpectedMember := func(r metadata.Replica) bool { return !r.Pending && isExpected(r.ID) }
		if len(byRaftGroup[part.RaftGroup]) == 0 && !slices.ContainsFunc(part.Members(), isExpectedMember) {
			p.addLostPartition(image, part, survivors)
		}
	})
	return p
}

// completePlan adds the effects on the cluster-wide settings, and the ID.
func completePlan(image *metadata.Image, p Plan) Plan {
	p.Consequences = append(p.Consequences, clusterhealth.SettingsLossImpact(image, p.Lost...)...)

	// The operator confirms a plan by its ID. Deriving the ID from the content ensures that a
	// confirmation does not apply to a plan that has changed since the review.
	b, _ := json.Marshal(p)
	sum := sha256.Sum256(b)
	p.ID = hex.EncodeToString(sum[:8])
	return p
}

// NewMetaPlan returns a plan for the metadata Raft group only. withoutMeta lists live nodes that
// lost their metadata replica; they cannot report other replicas until it is replaced.
func NewMetaPlan(image *metadata.Image, lost, withoutMeta []metadata.NodeID, survivors []Survivor) Plan {
	meta := *image.Meta
	for _, list := range []*[]metadata.Replica{&meta.Replicas, &meta.Leaving} {
		*list = slices.Clone(*list)
		for i, r := range *list {
			(*list)[i].Lost = r.Lost || slices.Contains(withoutMeta, r.Node)
		}
	}

	var remaining []Survivor
	for _, s := range survivors {
		if s.RaftGroup == metadata.MetaRaftGroup {
			remaining = append(remaining, s)
		}
	}

	metaOnly := &metadata.Image{Nodes: image.Nodes, RetiredIncarnations: image.RetiredIncarnations, Meta: &meta}
	return completePlan(image, planRaftGroups(metaOnly, lost, remaining))
}

// intactInMetadata returns a predicate for the replicas that the metadata lists and does not
// consider lost.
func intactInMetadata(image *metadata.Image) func(storage.ReplicaID) bool {
	intact := make(map[storage.ReplicaID]bool)
	clusterhealth.ForEachPartition(image, func(part *metadata.Partition) {
		for _, r := range part.Members() {
			intact[r.ID] = !image.IsReplicaLost(r)
		}
	})
	return func(r storage.ReplicaID) bool { return intact[r] }
}

// hasUnreportedVoter reports whether an expected voter is missing from the survivors. It may hold
// newer data, which a recovery would discard. The metadata is checked too, because the survivors'
// configurations may be stale.
func hasUnreportedVoter(image *metadata.Image, remaining []Survivor, isExpected func(storage.ReplicaID) bool) bool {
	var voters []storage.ReplicaID
	if part := image.RaftGroup(remaining[0].RaftGroup); part != nil {
		for _, r := range part.CurrentVoters() {
			voters = append(voters, r.ID)
		}
	}
	for _, s := range remaining {
		voters = slices.Concat(voters, s.Voters, s.OutgoingVoters, s.CommittedVoters, s.CommittedOutgoingVoters)
	}

	return slices.ContainsFunc(voters, func(r storage.ReplicaID) bool {
		return isExpected(r) && !containsReplica(remaining, r)
	})
}

func containsReplica(survivors []Survivor, id storage.ReplicaID) bool {
	return slices.ContainsFunc(survivors, func(s Survivor) bool { return s.Replica == id })
}

// planRaftGroup returns the recovery step for one Raft group. It returns false if both the latest
// and the committed configuration have a surviving majority, or if an expected voter has not
// reported.
func planRaftGroup(
	image *metadata.Image, lost []metadata.NodeID, remaining []Survivor, isExpected func(storage.ReplicaID) bool,
) (Step, bool) {
	if hasUnreportedVoter(image, remaining, isExpected) {
		return Step{}, false
	}

	// The most up-to-date log continues. As in a Raft election, the term of the last entry takes
	// precedence over the length.
	best := slices.MaxFunc(remaining, func(a, b Survivor) int {
		return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.Last, b.Last))
	})

	survives := func(r storage.ReplicaID) bool { // an expected learner may still be unreported
		return isExpected(r) || containsReplica(remaining, r)
	}
	hasCommittedQuorum := hasMajority(best.CommittedVoters, survives) &&
		hasMajority(best.CommittedOutgoingVoters, survives)
	hasLatestQuorum := hasMajority(best.Voters, survives) && hasMajority(best.OutgoingVoters, survives)
	voters := best.Voters
	if !hasCommittedQuorum {
		voters = best.CommittedVoters
	} else if hasLatestQuorum {
		return Step{}, false
	}

	step := Step{
		RaftGroup:     best.RaftGroup,
		Name:          fmt.Sprintf("Raft group %d", best.RaftGroup),
		Node:          best.Node,
		Replica:       best.Replica,
		Survivors:     len(remaining),
		Voters:        len(voters),
		HighWatermark: best.HighWatermark,
		Uncommitted:   best.Last - min(best.Commit, best.Last),
	}
	if part := image.RaftGroup(best.RaftGroup); part != nil {
		step.Name = clusterhealth.PartitionName(part)
	} else if best.RaftGroup == metadata.MetaRaftGroup {
		step.Name = "__meta"
	}

	candidates := slices.Concat(best.Voters, best.CommittedVoters, best.CommittedOutgoingVoters,
		learnersOn(image, lost, best))
	for _, r := range candidates {
		if !survives(r) && !slices.Contains(step.Lost, r) {
			step.Lost = append(step.Lost, r)
		}
	}

	// The new term must exceed any term of the lost replicas. Nodes trust the leader with the
	// highest epoch, and partitions reject markers from an older coordinator epoch.
	for _, s := range remaining {
		step.Term = max(step.Term, s.Term+storage.RecoveryTermGap, s.LastTerm+storage.RecoveryTermGap)
	}
	return step, true
}

// learnersOn returns the Raft group's learners on the given nodes. Other learners are retained even
// if blank: they do not vote, and a node whose blank metadata replica was removed would wait
// forever.
func learnersOn(image *metadata.Image, nodes []metadata.NodeID, s Survivor) (learners []storage.ReplicaID) {
	part := image.RaftGroup(s.RaftGroup)
	if part == nil {
		return nil
	}

	for _, r := range part.Members() {
		if slices.Contains(s.Learners, r.ID) && slices.Contains(nodes, r.Node) {
			learners = append(learners, r.ID)
		}
	}
	return learners
}

// hasMajority reports whether a majority of voters survives. It returns true for an empty set.
func hasMajority(voters []storage.ReplicaID, survives func(storage.ReplicaID) bool) bool {
	n := 0
	for _, v := range voters {
		if survives(v) {
			n++
		}
	}
	return len(voters) == 0 || n > len(voters)/2
}
