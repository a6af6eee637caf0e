package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage"
)

// Move is an unfinished change of the nodes that host a partition's voters. It is immutable. The origin is stored
// because the replica flags lag behind the Raft configuration, so they cannot identify it (ADR 15).
type Move struct {
	// Origin lists the voter nodes before the move, preferred leader first. A new target does not change it.
	Origin []NodeID `json:"Origin"`
	// OriginReaders lists the nodes of the read replicas before the move.
	OriginReaders []NodeID `json:"OriginReaders,omitempty"`
	// OriginTargetVoters is Partition.TargetVoters before the move.
	OriginTargetVoters int `json:"OriginTargetVoters,omitempty"`
	// Target lists the voter nodes that the requester chose. It equals Origin after a cancellation.
	// Partition.Replicas differs from it if the supervisor had to replace a draining node in an operator's move.
	Target    []NodeID  `json:"Target"`
	Requester Requester `json:"Requester"`

	Unknown Unknown `json:"-"`
}

// Requester identifies the kind of caller that chose the target of a Move.
type Requester string

// The requesters of a move. An operator takes over an automatic move by retargeting or canceling it.
const (
	BySupervisor Requester = "supervisor"
	ByOperator   Requester = "operator"
)

// HasOperatorMove reports whether a move that an operator requested is unfinished.
func (p *Partition) HasOperatorMove() bool { return p.Move != nil && p.Move.Requester == ByOperator }

// VoterNodes returns the nodes of the target voters, preferred leader first.
func (p *Partition) VoterNodes() []NodeID { return voterNodes(targetsOf(p)) }

// OriginalVoters returns the origin of the current move, or VoterNodes if the partition is not moving. The caller must
// not modify the result.
func (p *Partition) OriginalVoters() []NodeID {
	if p.isLeavingOrigin() {
		return p.Move.Origin
	}
	return p.VoterNodes()
}

// isLeavingOrigin reports whether p has a move that was neither canceled nor redirected to its origin.
func (p *Partition) isLeavingOrigin() bool {
	return p.Move != nil && !sameNodes(p.Move.Origin, p.VoterNodes())
}

func voterNodes(targets []Target) (nodes []NodeID) {
	for _, t := range targets {
		if t.Role == Voter {
			nodes = append(nodes, t.Node)
		}
	}
	return nodes
}

// sameNodes reports whether a and b contain the same nodes in any order.
func sameNodes(a, b []NodeID) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// requester returns the sender of a. Only operators pin a partition or change its replication factor.
func (a *AlterReplicas) requester() Requester {
	if a.Pin || a.TargetVoters > 0 {
		return ByOperator
	}
	return BySupervisor
}

// nextMove returns the move of p after a is applied. It returns p.Move itself if a does not affect it.
func (a *AlterReplicas) nextMove(p *Partition) *Move {
	current := p.VoterNodes()
	target := voterNodes(a.Targets)
	requester := a.requester()

	switch {
	case p.RaftGroup == MetaRaftGroup:
		return nil
	case !p.isLeavingOrigin() && !sameNodes(current, target):
		return &Move{
			Origin:             current,
			OriginReaders:      p.ReadOnlyNodes(nil),
			OriginTargetVoters: p.TargetVoters,
			Target:             target,
			Requester:          requester,
		}
	case p.Move == nil:
		return nil
	case p.HasOperatorMove() && requester == BySupervisor:
		// The supervisor may replace a node or change the readers during an operator's move, but
		// Target remains the operator's choice.
		return p.Move
	case p.Move.Requester == requester && slices.Equal(p.Move.Target, target):
		return p.Move
	}

	retargeted := *p.Move
	retargeted.Target = target
	retargeted.Requester = requester
	return &retargeted
}

// isMoveFinished reports whether the given Raft voters are on the target nodes and no intact replica is still leaving.
// A replica that is being rebuilt on its node does not prolong a move.
func (p *Partition) isMoveFinished(voters []storage.ReplicaID) bool {
	var nodes []NodeID
	for _, r := range p.Members() {
		if slices.Contains(voters, r.ID) {
			nodes = append(nodes, r.Node)
		}
	}

	intactReplicaLeaving := slices.ContainsFunc(p.Leaving, func(r Replica) bool { return !r.Lost })
	return sameNodes(nodes, p.VoterNodes()) && !intactReplicaLeaving
}

// CheckCancelable returns NO_REASSIGNMENT_IN_PROGRESS unless p has a move that CancelMove accepts. A canceled move
// qualifies while it is still listed, which happens if data must be copied back to the origin.
func (p *Partition) CheckCancelable() *protocol.Error {
	r := p.Reassignment()
	isListed := p.Move != nil && len(r.Adding)+len(r.Removing) > 0
	if p.isLeavingOrigin() || isListed {
		return nil
	}
	return protocol.Errorf(kerr.NoReassignmentInProgress, "%s-%d is not being reassigned", p.Topic, p.Index)
}

func (c *CancelMove) apply(i *Image, _ *Result) *protocol.Error {
	before := i.RaftGroup(c.RaftGroup)
	if before == nil {
		return protocol.Errorf(kerr.UnknownTopicOrPartition, "partition no longer exists")
	}
	if err := before.CheckCancelable(); err != nil || !before.isLeavingOrigin() {
		return err
	}

	move := before.Move
	revert := AlterReplicas{Targets: before.TargetsForVoters(move.Origin), Pin: true}

	// TargetsForVoters retains only the current readers. A reader that this move made a voter must
	// be added again.
	for _, n := range before.VoterNodes() {
		if slices.Contains(move.OriginReaders, n) {
			revert.Targets = append(revert.Targets, Target{Node: n, Role: Reader})
		}
	}

	if err := revert.validateTargets(i, before); err != nil {
		return protocol.Errorf(err.Kafka, "cannot return %s-%d to nodes %v: %s; reassign it to other nodes instead",
			before.Topic, before.Index, move.Origin, err.Detail)
	}

	p := revert.assign(i, before)

	// The original value can be 0, which AlterReplicas.TargetVoters would treat as unchanged.
	p.TargetVoters = move.OriginTargetVoters
	i.setPartition(p)
	return nil
}
