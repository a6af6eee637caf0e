// Package recovery decides how a cluster goes on that has lost the majority of some shards for
// good: which replica of each is to go on, without whom, and what may be lost by it. Plain
// functions: that the plan is carried out, once and on an operator's word, is the node's business.
package recovery

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Survivor is a replica that is left, as its disk has it. JSON between nodes.
type Survivor struct {
	RaftGroup      storage.RaftGroupID `json:"Shard"`
	Replica        storage.ReplicaID   `json:"Replica"`
	Node           metadata.NodeID     `json:"Node"`
	Term           uint64              `json:"Term"` // the highest it has seen
	LastTerm       uint64              `json:"LastTerm"`
	Last           uint64              `json:"Last"` // of its last entry
	Commit         uint64              `json:"Commit"`
	HighWatermark  int64               `json:"HighWatermark"`
	Voters         []storage.ReplicaID `json:"Voters"`
	Learners       []storage.ReplicaID `json:"Learners"`       // the shard's members as of its last entry
	OutgoingVoters []storage.ReplicaID `json:"OutgoingVoters"` // of a change of members that was under way
	// Asked are the voters as of what is known to be committed, and AskedToo those of a change that
	// was under way by then: whom raft asks, whatever the log holds behind it. Older builds do not
	// say.
	Asked    []storage.ReplicaID `json:"Asked,omitempty"`
	AskedToo []storage.ReplicaID `json:"AskedToo,omitempty"`
	// OutOfService is a replica that is damaged and has no successor yet, of which nothing else is
	// told. Older builds do not tell of it, and take one that they are told of for blank.
	OutOfService bool `json:"OutOfService,omitempty"`
}

// Blank reports whether a replica has nothing of its shard, not even its members: it was on its way
// there. No shard goes on with it.
func (s *Survivor) Blank() bool { return len(s.Voters)+len(s.OutgoingVoters) == 0 }

// Plan is what a recovery does. JSON for programs.
type Plan struct {
	ID     string            `json:"id"` // of this very plan: another state of the cluster has another
	Lost   []metadata.NodeID `json:"lost_nodes"`
	Steps  []Step            `json:"shards"`    // that lost their majority, __meta first
	Gone   []string          `json:"gone"`      // partitions of which nothing is left
	Intact int               `json:"untouched"` // shards that still have a majority, or lost nothing
}

// Step is what is done about one shard.
type Step struct {
	RaftGroup     storage.RaftGroupID `json:"shard"`
	Name          string              `json:"partition"`
	Node          metadata.NodeID     `json:"node"` // whose replica goes on
	Replica       storage.ReplicaID   `json:"replica"`
	Lost          []storage.ReplicaID `json:"lost_replicas"`
	Left          int                 `json:"replicas_left"`
	Voters        int                 `json:"voters"` // that there were
	HighWatermark int64               `json:"high_watermark"`
	// behind what it knows to be committed; they count from now on
	Uncommitted uint64 `json:"uncommitted_entries"`
	Term        uint64 `json:"term"`
	// Then are commands that __meta goes on with, in the same write that gives its majority up. A
	// plan has none. Older builds do not know them.
	Then [][]byte `json:"then,omitempty"`
}

// Make plans. lost are nodes that never come back; survivors are the replicas of all others.
//
// Without lost nodes a shard is without its majority if the disks of others lost its replicas, and
// the metadata knows, or their nodes say so: one that is still counted on may only be late to tell,
// on a node that has just started, and would go on as another shard.
func Make(image *metadata.Image, lost []metadata.NodeID, survivors []Survivor) Plan {
	p := Plan{Lost: slices.AppendSeq([]metadata.NodeID{}, slices.Values(lost)), Steps: []Step{}, Gone: []string{}}
	slices.Sort(p.Lost)
	late := func(storage.ReplicaID) bool { return false }
	if len(lost) == 0 {
		late = countedOn(image)
	}
	byRaftGroup := make(map[storage.RaftGroupID][]Survivor)
	for _, s := range survivors {
		if !slices.Contains(lost, s.Node) && !s.Blank() {
			byRaftGroup[s.RaftGroup] = append(byRaftGroup[s.RaftGroup], s)
		}
	}
	damaged := outOfService(image, survivors)
	tells := func(r storage.ReplicaID) bool { return late(r) && !damaged[r] }
	for _, raftGroup := range slices.Sorted(maps.Keys(byRaftGroup)) { // __meta is shard 1
		if step, needed := plan(image, lost, byRaftGroup[raftGroup], tells); needed {
			p.Steps = append(p.Steps, step)
		} else {
			p.Intact++
		}
	}
	health.ForEachPartition(image, func(part *metadata.Partition) {
		has := func(r metadata.Replica) bool { return !r.Pending && late(r.ID) }
		if len(byRaftGroup[part.RaftGroup]) == 0 && !slices.ContainsFunc(part.Members(), has) {
			p.Gone = append(p.Gone, health.PartitionName(part))
		}
	})
	b, _ := json.Marshal(p)
	sum := sha256.Sum256(b)
	p.ID = hex.EncodeToString(sum[:8])
	return p
}

// MakeMeta plans for __meta alone, of which some nodes that are up have lost their replicas. What
// else they have they tell only once they have another one.
func MakeMeta(image *metadata.Image, lost, without []metadata.NodeID, survivors []Survivor) Plan {
	meta := *image.Meta
	for _, list := range []*[]metadata.Replica{&meta.Replicas, &meta.Leaving} {
		*list = slices.Clone(*list)
		for i, r := range *list {
			(*list)[i].Lost = r.Lost || slices.Contains(without, r.Node)
		}
	}
	var left []Survivor
	for _, s := range survivors {
		if s.RaftGroup == metadata.MetaRaftGroup {
			left = append(left, s)
		}
	}
	return Make(&metadata.Image{Nodes: image.Nodes, RetiredIncarnations: image.RetiredIncarnations, Meta: &meta}, lost, left)
}

// countedOn returns what reports whether the metadata takes a replica for whole.
func countedOn(image *metadata.Image) func(storage.ReplicaID) bool {
	whole := make(map[storage.ReplicaID]bool)
	health.ForEachPartition(image, func(part *metadata.Partition) {
		for _, r := range part.Members() {
			whole[r.ID] = !image.IsReplicaLost(r)
		}
	})
	return func(r storage.ReplicaID) bool { return whole[r] }
}

// awaited reports whether a voter of a shard is late: it may have what none of those has that are
// left, and would have to give way to them. What a log says of the members may be old.
func awaited(image *metadata.Image, left []Survivor, late func(storage.ReplicaID) bool) bool {
	var voters []storage.ReplicaID
	if part := image.RaftGroup(left[0].RaftGroup); part != nil {
		for _, r := range part.CurrentVoters() {
			voters = append(voters, r.ID)
		}
	}
	for _, s := range left {
		voters = slices.Concat(voters, s.Voters, s.OutgoingVoters, s.Asked, s.AskedToo)
	}
	return slices.ContainsFunc(voters, func(r storage.ReplicaID) bool {
		return late(r) && !slices.ContainsFunc(left, func(s Survivor) bool { return s.Replica == r })
	})
}

// plan decides about one shard; false if a majority of its voters is left, of those as of the end
// of the log and of those as of the commit, or if one is late.
func plan(image *metadata.Image, lost []metadata.NodeID, left []Survivor, late func(storage.ReplicaID) bool) (Step, bool) {
	if awaited(image, left, late) {
		return Step{}, false
	}
	best := slices.MaxFunc(left, func(a, b Survivor) int {
		return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.Last, b.Last))
	})
	here := func(r storage.ReplicaID) bool { // a learner may be late all the same
		return late(r) || slices.ContainsFunc(left, func(s Survivor) bool { return s.Replica == r })
	}
	voters := best.Voters
	if !majority(best.Asked, here) || !majority(best.AskedToo, here) {
		voters = best.Asked
	} else if majority(best.Voters, here) && majority(best.OutgoingVoters, here) {
		return Step{}, false
	}
	step := Step{
		RaftGroup: best.RaftGroup, Name: fmt.Sprintf("shard %d", best.RaftGroup), Node: best.Node, Replica: best.Replica, Left: len(left), Voters: len(voters),
		HighWatermark: best.HighWatermark, Uncommitted: best.Last - min(best.Commit, best.Last),
	}
	if part := image.RaftGroup(best.RaftGroup); part != nil {
		step.Name = health.PartitionName(part)
	} else if best.RaftGroup == metadata.MetaRaftGroup {
		step.Name = "__meta"
	}
	for _, r := range slices.Concat(best.Voters, best.Asked, best.AskedToo, learnersOn(image, lost, best)) {
		if !here(r) && !slices.Contains(step.Lost, r) {
			step.Lost = append(step.Lost, r)
		}
	}
	// Terms of those who are lost are known elsewhere: to nodes, which believe the latest leader,
	// and to partitions, which take no marker of a coordinator before the latest.
	for _, s := range left {
		step.Term = max(step.Term, s.Term+storage.RecoveryTermGap, s.LastTerm+storage.RecoveryTermGap)
	}
	return step, true
}

// learnersOn returns a shard's learners on some nodes. Those of all others stay, though they may
// have nothing yet: they decide nothing, and a node whose blank replica of __meta was taken out
// would wait for the metadata for ever.
func learnersOn(image *metadata.Image, nodes []metadata.NodeID, s Survivor) (on []storage.ReplicaID) {
	part := image.RaftGroup(s.RaftGroup)
	if part == nil {
		return nil
	}
	for _, r := range part.Members() {
		if slices.Contains(s.Learners, r.ID) && slices.Contains(nodes, r.Node) {
			on = append(on, r.ID)
		}
	}
	return on
}

// majority reports whether a majority of voters is left; of none it is.
func majority(voters []storage.ReplicaID, here func(storage.ReplicaID) bool) bool {
	n := 0
	for _, v := range voters {
		if here(v) {
			n++
		}
	}
	return len(voters) == 0 || n > len(voters)/2
}
