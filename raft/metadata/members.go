package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage"
)

// addLeaving appends r to a copy of p.Leaving. p must be a private copy, but its slices may be
// shared.
func (p *Partition) addLeaving(r Replica, lost bool) {
	r.Lost = r.Lost || lost
	p.Leaving = append(slices.Clone(p.Leaving), r)
}

// setPartition stores an updated partition in the image, copying its topic.
func (i *Image) setPartition(p *Partition) {
	if p.RaftGroup == MetaRaftGroup {
		i.Meta = p
		return
	}

	t := *i.ByID[p.TopicID]
	t.Partitions = slices.Clone(t.Partitions)
	t.Partitions[p.Index] = p
	i.setTopic(&t)
}

// apply records only the desired assignment, because Raft can drop a configuration change and the
// partition's leader can change at any step (ADR 15).
//
// New replicas are Pending. Unwanted replicas move to Leaving and continue to run, because the
// quorum may still depend on them. The partition leader changes the Raft configuration and then
// sends a ReportMembership, which clears Pending and drops the replicas that have left. Only then
// does a node delete a leaving replica, unless it is marked as lost.
func (a *AlterReplicas) apply(i *Image, _ *Result) *protocol.Error {
	before := i.RaftGroup(a.RaftGroup)
	if before == nil {
		return protocol.Errorf(kerr.UnknownTopicOrPartition, "partition no longer exists")
	}
	if a.ExpectedReplicas != nil && !slices.Equal(a.ExpectedReplicas, before.ReplicaIDs()) {
		return protocol.Errorf(kerr.InvalidRequest,
			"the replicas of %s-%d were changed concurrently: refresh the assignment and retry",
			before.Topic, before.Index)
	}
	if a.UnlessPinned && before.Pinned {
		return protocol.Errorf(kerr.InvalidRequest, "cannot rebalance %s-%d: its assignment is pinned",
			before.Topic, before.Index)
	}
	if err := a.validateTargets(i, before); err != nil {
		return err
	}

	p := a.assign(i, before)
	changed := p.Version != before.Version || p.TargetVoters != before.TargetVoters ||
		p.Pinned != before.Pinned || p.Move != before.Move
	if changed {
		i.setPartition(p)
	}
	return nil
}

// assign returns a copy of the partition with the validated targets. It allocates replica IDs from i.
func (a *AlterReplicas) assign(i *Image, before *Partition) *Partition {
	p := *before
	p.Replicas = nil
	p.Leaving = nil
	p.Move = a.nextMove(before)

	retained := make(map[storage.ReplicaID]bool)
	for _, t := range a.Targets {
		r, ok := before.findReusableReplica(i, t)
		if !ok {
			r = i.allocateReplica(i.Nodes[t.Node], t.Role)
		}
		retained[r.ID] = true
		p.Replicas = append(p.Replicas, r)
	}

	for _, r := range before.Members() {
		if !retained[r.ID] {
			p.addLeaving(r, i.IsReplicaLost(r))
		}
	}

	if a.TargetVoters > 0 {
		p.TargetVoters = a.TargetVoters
	}
	p.Pinned = before.Pinned || a.Pin

	// A new version invalidates the membership reports in flight, so a repeated command must not
	// change it.
	if !slices.Equal(p.Replicas, before.Replicas) || !slices.Equal(p.Leaving, before.Leaving) {
		p.Version = i.Index
	}
	return &p
}

func (r *UnpinReplicas) apply(i *Image, _ *Result) *protocol.Error {
	if r.Topic != "" && i.Topics[r.Topic] == nil {
		return protocol.Errorf(kerr.UnknownTopicOrPartition, "topic %q does not exist", r.Topic)
	}

	before := i.Topics
	i.cloneTopicMaps()
	for name, t := range before {
		selected := r.Topic == "" || r.Topic == name
		if !selected || !slices.ContainsFunc(t.Partitions, func(p *Partition) bool { return p.Pinned }) {
			continue
		}

		updated := *t
		updated.Partitions = make([]*Partition, len(t.Partitions))
		for n, p := range t.Partitions {
			unpinned := *p
			unpinned.Pinned = false
			updated.Partitions[n] = &unpinned
		}
		i.putTopic(&updated)
	}
	return nil
}

// validateTargets returns an error if the targets are not a valid assignment for p.
func (a *AlterReplicas) validateTargets(i *Image, p *Partition) *protocol.Error {
	voters := 0
	for at, t := range a.Targets {
		node := i.Nodes[t.Node]
		_, reused := p.findReusableReplica(i, t)
		rejection := i.checkReplicaNode(p, t.Node)
		switch {
		case node == nil:
			return rejection
		case slices.ContainsFunc(a.Targets[:at], func(o Target) bool { return o.Node == t.Node }):
			return protocol.Errorf(kerr.InvalidReplicaAssignment, "node %d is listed twice", t.Node)
		case !reused && rejection != nil:
			return rejection
		case t.Role > Reader:
			return protocol.Errorf(kerr.InvalidReplicaAssignment, "invalid replica role %d", t.Role)
		case t.Role == Voter:
			voters++
		}
	}

	switch {
	case voters == 0:
		return protocol.Errorf(kerr.InvalidReplicaAssignment, "at least one replica must be a voter")
	case a.Targets[0].Role != Voter:
		return protocol.Errorf(kerr.InvalidReplicaAssignment,
			"the first replica is the preferred leader: it must be a voter")
	case p.RaftGroup == MetaRaftGroup && !slices.Equal(sortedNodes(a.Targets), sortedNodes(targetsOf(p))):
		return protocol.Errorf(kerr.InvalidReplicaAssignment,
			"the metadata Raft group must have a replica on every node")
	}
	return nil
}

func sortedNodes(targets []Target) (nodes []NodeID) {
	for _, t := range targets {
		nodes = append(nodes, t.Node)
	}
	slices.Sort(nodes)
	return nodes
}

func targetsOf(p *Partition) (targets []Target) {
	for _, r := range p.Replicas {
		targets = append(targets, Target{Node: r.Node, Role: r.Role})
	}
	return targets
}

// findReusableReplica returns the current or leaving replica that can serve as target t. A lost
// replica is retained until its node rejoins with a new disk.
func (p *Partition) findReusableReplica(i *Image, t Target) (Replica, bool) {
	node := i.Nodes[t.Node]
	cannotRebuild := node != nil && !node.AcceptsReplicas()
	for _, r := range p.Replicas {
		if r.Node == t.Node && (!i.IsReplicaLost(r) || cannotRebuild) {
			r.Pending = r.Pending || r.Role != t.Role
			r.Role = t.Role
			return r, true
		}
	}

	for _, r := range p.Leaving {
		if r.Node == t.Node && !i.IsReplicaLost(r) {
			r.Role = t.Role
			r.Pending = true
			r.Reinstated = true
			return r, true
		}
	}
	return Replica{}, false
}

func (m *ReportMembership) apply(i *Image, _ *Result) *protocol.Error {
	for _, report := range m.RaftGroups {
		p := i.RaftGroup(report.RaftGroup)

		// Reports can arrive late and out of order. One that predates the assignment or the last
		// report could drop a current member, whose node would then delete it.
		isCurrent := p != nil && report.Version == p.Version && report.Index > p.ReportedIndex
		if isCurrent {
			i.setPartition(i.applyMembershipReport(p, report))
		}
	}
	return nil
}

// applyMembershipReport returns a copy of the partition updated with its observed membership.
func (i *Image) applyMembershipReport(before *Partition, report MembershipReport) *Partition {
	p := *before
	p.ReportedIndex = report.Index
	p.Replicas = slices.Clone(before.Replicas)
	p.Leaving = nil

	for at := range p.Replicas {
		r := &p.Replicas[at]
		voter := slices.Contains(report.Voters, r.ID)
		learner := slices.Contains(report.Learners, r.ID)
		wasRemoved := !voter && !learner && r.HasJoined()

		switch {
		case r.hasAssignedRole(voter, learner):
			r.Pending = false
			r.Reinstated = false
		case wasRemoved && i.Nodes[r.Node] != nil:
			*r = i.allocateReplica(i.Nodes[r.Node], r.Role) // the ID of a removed replica is never reused
			p.Version = i.Index
		default:
			r.Pending = true
		}
	}

	for _, r := range before.Leaving {
		voter := slices.Contains(report.Voters, r.ID)
		if voter { // Raft can promote a replica after its move was canceled.
			r.Role = Voter
			r.Pending = false
			r.Reinstated = false
		}
		if voter || slices.Contains(report.Learners, r.ID) {
			p.Leaving = append(p.Leaving, r)
		}
	}

	if p.isMoveFinished(report.Voters) {
		p.Move = nil
	}
	return &p
}

// CheckReplaceable returns an error unless a voter other than r has the log. ReplaceReplica
// enforces this on apply.
func (i *Image) CheckReplaceable(p *Partition, r storage.ReplicaID) *protocol.Error {
	hasOtherCopy := slices.ContainsFunc(p.Members(), func(o Replica) bool {
		return o.ID != r && o.Role == Voter && !o.Pending && !i.IsReplicaLost(o)
	})
	if hasOtherCopy {
		return nil
	}
	return protocol.Errorf(kerr.KafkaStorageError, "cannot replace replica %d: it has the only copy of the log", r)
}

func (rr *ReplaceReplica) apply(i *Image, _ *Result) *protocol.Error {
	before := i.RaftGroup(rr.RaftGroup)
	if before == nil {
		return nil
	}

	p := *before
	p.Version = i.Index
	if at := slices.IndexFunc(p.Leaving, func(r Replica) bool { return r.ID == rr.Replica }); at >= 0 {
		// During a move, a leaving replica can have the only copy of the log.
		if err := i.CheckReplaceable(before, rr.Replica); err != nil {
			return err
		}
		p.Leaving = slices.Clone(p.Leaving)
		p.Leaving[at].Lost = true
		i.setPartition(&p)
		return nil
	}

	at := slices.IndexFunc(p.Replicas, func(r Replica) bool { return r.ID == rr.Replica })
	if at < 0 {
		return nil // replaced already
	}
	old := p.Replicas[at]
	node := i.Nodes[old.Node]
	if node == nil {
		return errNodeNotFound(old.Node)
	}
	if err := i.CheckReplaceable(before, old.ID); err != nil {
		return err
	}

	// The replacement needs a new ID, because it lacks the entries and votes that the old replica
	// acknowledged. The old ID remains listed until Raft has removed it.
	p.Replicas = slices.Clone(p.Replicas)
	p.addLeaving(old, true)
	p.Replicas[at] = i.allocateReplica(node, old.Role)
	i.setPartition(&p)
	return nil
}
