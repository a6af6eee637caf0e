package supervisor

import (
	"cmp"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Reason is the cause of a reassignment. Smaller values are more urgent.
type Reason uint8

const (
	// ReasonRestore replaces a replica whose disk was lost.
	ReasonRestore Reason = iota
	// ReasonDrain moves a replica off a draining node.
	ReasonDrain
	// ReasonRedirect retargets a pending replica whose node has been down for too long.
	ReasonRedirect
	// ReasonFill adds voters to a partition created below its target replication factor.
	ReasonFill
	// ReasonSpread distributes a partition's replicas across racks.
	ReasonSpread
	// ReasonBalance moves a replica off an overloaded node.
	ReasonBalance
	// ReasonLead changes only the order of the replicas, and thus the preferred leader or its
	// successors.
	ReasonLead
)

var reasonNames = [...]string{"restore", "drain", "redirect", "fill", "spread", "balance", "lead"}

func (r Reason) String() string { return reasonNames[r] }

// isOptional reports whether the move only improves the distribution, as opposed to repairing a partition.
func (r Reason) isOptional() bool { return r >= ReasonSpread }

// MarshalText implements encoding.TextMarshaler.
func (r Reason) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Reason) UnmarshalText(b []byte) error {
	*r = Reason(max(0, slices.Index(reasonNames[:], string(b))))
	return nil
}

// Move is a reassignment of one partition.
type Move struct {
	Topic            string              `json:"Topic"`
	Partition        int32               `json:"Partition"`
	RaftGroup        storage.RaftGroupID `json:"RaftGroup"`
	Reason           Reason              `json:"Reason"`
	ExpectedReplicas []storage.ReplicaID `json:"ExpectedReplicas"` // replicas at planning time
	Targets          []metadata.Target   `json:"Targets"`
}

// planInput describes the cluster to be planned: its current placement, and the nodes that may
// receive replicas.
type planInput struct {
	image    *metadata.Image
	usable   func(metadata.NodeID) bool
	recent   []metadata.NodeID        // see Input.Recent
	longDown map[metadata.NodeID]bool // pending replicas on these nodes are redirected
	cooldown map[metadata.NodeID]bool // nodes that receive only mandatory moves
	internal int                      // target voter count for internal topics
}

// computePlan returns the reassignments that repair and balance the cluster, most urgent first.
// Afterwards, draining nodes are empty, lost replicas are replaced, and each partition has its
// target voter count in as many racks as possible. Replica and preferred leader counts on usable
// nodes differ by at most one, for each topic and in total, where racks and pinned partitions
// allow it. Voters in a topic's preferred leader racks precede the other replicas.
// The plan is deterministic and prefers changes that copy no additional data.
//
// Unusable, cordoned and unmatched nodes receive no replicas, and lose replicas only if they are
// draining. Pinned partitions count toward node load, but are only repaired, as are all while
// rebalancing is paused.
func computePlan(in planInput) []Move {
	s := newPlanState(in)

	// Repairs come first. Balancing then sees the load that they create, and can retarget their new
	// replicas without an additional copy.
	s.planRepairs()

	if !in.image.IsRebalancingPaused() {
		for _, p := range s.partitions {
			s.spreadAcrossRacks(p)
		}
		s.balanceReplicas()
		s.balanceLeaders()
	}

	for _, p := range s.partitions {
		s.markLostOrigin(p) // last, so that it does not expose a running move to balancing
	}
	return s.sortedMoves()
}

// planRepairs plans the moves required regardless of node load.
func (s *planState) planRepairs() {
	for _, p := range s.partitions {
		s.replaceLostAndDraining(p)
		s.redirectPendingReplicas(p)
	}

	for _, p := range s.partitions {
		s.addMissingVoters(p)
		for i := range p.targets {
			if p.changed && p.isNewTarget(i) {
				s.swapWithReader(p, i)
			}
		}
	}
}

// sortedMoves returns the planned moves, most urgent first.
func (s *planState) sortedMoves() (moves []Move) {
	for _, p := range s.partitions {
		if p.changed && !p.isReverted() {
			moves = append(moves, p.toMove())
		}
	}
	slices.SortStableFunc(moves, func(a, b Move) int { return cmp.Compare(a.Reason, b.Reason) })
	return moves
}

// planState models the cluster after the moves planned so far.
type planState struct {
	image      *metadata.Image
	longDown   map[metadata.NodeID]bool
	nodes      []*planNode // eligible nodes, by ID
	byID       map[metadata.NodeID]*planNode
	partitions []*planPartition // by Raft group ID

	userTopics, internalTopics []*planTopic // by name
}

// planTopic is a topic and its planned load.
type planTopic struct {
	partitions        []*planPartition
	replicas, leaders []int32 // by planNode.index

	leaderRacks  metadata.LeaderRacks
	isLedInRacks bool // all preferred leaders are in leaderRacks; set by orderByLeaderRacks
}

func (s *planState) addNode(n *planNode) {
	n.index = len(s.nodes)
	s.nodes = append(s.nodes, n)
	s.byID[n.id] = n
}

// addTopic adds an empty topic. The caller must have added all nodes.
func (s *planState) addTopic(internal bool) *planTopic {
	t := &planTopic{replicas: make([]int32, len(s.nodes)), leaders: make([]int32, len(s.nodes))}
	if internal {
		s.internalTopics = append(s.internalTopics, t)
	} else {
		s.userTopics = append(s.userTopics, t)
	}
	return t
}

// planNode is an eligible node and its planned load.
type planNode struct {
	id         metadata.NodeID
	index      int // in planState.nodes
	rack       string
	canRestore bool // can rebuild its lost replicas
	available  bool // can also reinstate its departing replicas
	excluded   bool // cordoned or unmatched
	usable     bool // available and not excluded
	inCooldown bool // receives only mandatory moves
	replicas   int
	leaders    int // preferred leaderships
}

// addReplicas adjusts the node's replica counts for p by n (1 or -1).
func (pn *planNode) addReplicas(p *planPartition, n int) {
	pn.replicas += n
	p.topic.replicas[pn.index] += int32(n)
}

// addLeaders adjusts the node's preferred leader counts for p by n (1 or -1).
func (pn *planNode) addLeaders(p *planPartition, n int) {
	pn.leaders += n
	p.topic.leaders[pn.index] += int32(n)
}

// planPartition is a partition and its planned replicas.
type planPartition struct {
	current      *metadata.Partition
	topic        *planTopic
	targets      []metadata.Target
	stable       bool // not reconfiguring
	changed      bool
	targetVoters int // 0 retains the current count
	reason       Reason
}

func newPlanState(in planInput) *planState {
	image := in.image
	s := &planState{image: image, longDown: in.longDown, byID: make(map[metadata.NodeID]*planNode)}
	for _, id := range slices.Sorted(maps.Keys(image.Nodes)) {
		n := image.Nodes[id]
		if image.CheckNodeEligible(id) != nil {
			continue
		}

		node := &planNode{id: id, rack: n.Rack, available: in.usable(id), inCooldown: in.cooldown[id]}
		node.canRestore = node.available || slices.Contains(in.recent, id)
		node.excluded = !image.IsPlacementNode(id)
		node.usable = node.available && !node.excluded
		s.addNode(node)
	}

	for _, name := range slices.Sorted(maps.Keys(image.Topics)) {
		t := image.Topics[name]
		topic := s.addTopic(t.Internal)
		topic.leaderRacks = image.LeaderRacks(t.Configs)
		for _, current := range t.Partitions {
			p := &planPartition{
				current:      current,
				stable:       !current.IsReconfiguring(),
				topic:        topic,
				targetVoters: targetVoterCount(image, current, in.internal),
			}

			for i, r := range current.Replicas {
				p.targets = append(p.targets, metadata.Target{Node: r.Node, Role: r.Role})
				if node := s.byID[r.Node]; node != nil {
					node.addReplicas(p, 1)
					if i == 0 {
						node.addLeaders(p, 1)
					}
				}
			}

			s.partitions = append(s.partitions, p)
			topic.partitions = append(topic.partitions, p)
		}
	}

	slices.SortFunc(s.partitions, func(a, b *planPartition) int {
		return cmp.Compare(a.current.RaftGroup, b.current.RaftGroup)
	})
	return s
}

func (p *planPartition) toMove() Move {
	return Move{
		Topic:            p.current.Topic,
		Partition:        p.current.Index,
		RaftGroup:        p.current.RaftGroup,
		Reason:           p.reason,
		Targets:          p.targets,
		ExpectedReplicas: p.current.ReplicaIDs(),
	}
}

func (p *planPartition) hasTargetOn(n metadata.NodeID) bool {
	return slices.ContainsFunc(p.targets, func(t metadata.Target) bool { return t.Node == n })
}

// allowsOptionalMoves reports whether the plan may change p to improve the distribution.
func (p *planPartition) allowsOptionalMoves() bool {
	return (p.stable || p.changed) && !p.current.Pinned
}

// isReverted reports whether optional changes to p have canceled each other.
func (p *planPartition) isReverted() bool {
	return p.reason.isOptional() && slices.EqualFunc(p.targets, p.current.Replicas,
		func(t metadata.Target, r metadata.Replica) bool { return t.Node == r.Node && t.Role == r.Role })
}

// markChanged marks p as modified. Only the first reason is recorded.
func (p *planPartition) markChanged(reason Reason) {
	if !p.changed {
		p.changed = true
		p.reason = reason
	}
}

// replaceLostAndDraining rebuilds lost replicas in place and moves replicas off draining or removed
// nodes.
func (s *planState) replaceLostAndDraining(p *planPartition) {
	for i, r := range p.current.Replicas {
		eligible := s.byID[r.Node]
		registered := s.image.Nodes[r.Node]

		// A node that awaits a new disk is not eligible, but keeps its assignments. Its replicas
		// are rebuilt in place after it rejoins.
		isBeingReplaced := registered != nil && registered.State == metadata.Replacing

		switch {
		case eligible != nil && eligible.canRestore && s.image.IsReplicaLost(r):
			p.markChanged(ReasonRestore)
		case eligible == nil && !isBeingReplaced:
			if to := s.selectDestination(p, i); to != nil && !s.awaitsBetterRack(p, i, to) {
				s.moveTarget(p, i, to, ReasonDrain)
			}
		}
	}
}

// moveTarget assigns target i of p to another node and updates the counts.
func (s *planState) moveTarget(p *planPartition, i int, to *planNode, reason Reason) {
	if from := s.byID[p.targets[i].Node]; from != nil {
		from.addReplicas(p, -1)
		if i == 0 {
			from.addLeaders(p, -1)
		}
	}

	to.addReplicas(p, 1)
	if i == 0 {
		to.addLeaders(p, 1)
	}

	p.targets[i].Node = to.id
	p.markChanged(reason)
}

// selectDestination returns the best usable node for target i, or nil. It prefers nodes not in
// cooldown, then unused racks, then fewer replicas of the topic, then fewer replicas in total.
func (s *planState) selectDestination(p *planPartition, i int) *planNode {
	var best *planNode
	for _, node := range s.nodes {
		if !node.usable || p.hasTargetOn(node.id) {
			continue
		}

		switch {
		case best == nil:
			best = node
		case node.inCooldown != best.inCooldown:
			if best.inCooldown {
				best = node
			}
		case s.compareDestinations(p, i, node, best) < 0:
			best = node
		}
	}
	return best
}

func (s *planState) compareDestinations(p *planPartition, i int, a, b *planNode) int {
	return cmp.Or(
		s.compareRacks(p, i, a, b),
		cmp.Compare(p.topic.replicas[a.index], p.topic.replicas[b.index]),
		cmp.Compare(a.replicas, b.replicas),
		cmp.Compare(a.leaders, b.leaders),
	)
}

// isNewTarget reports whether target i is on a node that has no current replica of p.
func (p *planPartition) isNewTarget(i int) bool {
	return !slices.ContainsFunc(p.current.Replicas, func(r metadata.Replica) bool {
		return r.Node == p.targets[i].Node
	})
}
