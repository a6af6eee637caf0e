package metadata

import "slices"

// Reassignment describes a partition's voters in the form of Kafka's ListPartitionReassignments. It
// excludes readers.
type Reassignment struct {
	// Replicas lists the target voters, preferred leader first, followed by the leaving voters.
	Replicas []NodeID
	Adding   []NodeID // not yet voters, or added by the unfinished move
	Removing []NodeID // removed once the added replicas have joined
}

// Reassignment returns the partition's target, added and removed voters.
func (p *Partition) Reassignment() Reassignment {
	r := Reassignment{Replicas: make([]NodeID, 0, len(p.Replicas))}
	for _, m := range p.Replicas {
		if m.Role != Voter {
			continue
		}
		r.Replicas = append(r.Replicas, m.Node)

		isDestination := p.Move != nil && !slices.Contains(p.Move.Origin, m.Node)
		isJoining := !m.HasJoined() && !p.isReplacingVoterOn(m.Node)
		if isDestination || isJoining {
			r.Adding = append(r.Adding, m.Node)
		}
	}

	for _, m := range p.Leaving {
		// A leaving replica that never joined belongs to a canceled reassignment.
		isLiveVoter := m.Role == Voter && !m.Lost && m.HasJoined()
		if isLiveVoter && !slices.Contains(r.Replicas, m.Node) {
			r.Replicas = append(r.Replicas, m.Node)
			r.Removing = append(r.Removing, m.Node)
		}
	}
	return r
}

// isReplacingVoterOn reports whether a voter that had joined on n is leaving. A new replica on n
// then repairs lost data and is not a reassignment.
func (p *Partition) isReplacingVoterOn(n NodeID) bool {
	return slices.ContainsFunc(p.Leaving, func(r Replica) bool {
		return r.Node == n && r.Role == Voter && r.HasJoined()
	})
}

// ReplicationFactor returns the number of target voters, including pending voters.
func (p *Partition) ReplicationFactor() (n int) {
	for _, r := range p.Replicas {
		if r.Role == Voter {
			n++
		}
	}
	return n
}

// ExpectedISR returns the ISR size below which p is under-replicated. It is the replication factor,
// except that an increase takes effect only when its move ends.
func (p *Partition) ExpectedISR() int {
	if p.Move == nil {
		return p.ReplicationFactor()
	}
	return min(p.ReplicationFactor(), len(p.Move.Origin))
}

// TargetsForVoters returns targets with voters on the given nodes, preferred leader first. Existing
// readers are retained, or promoted if their node is listed.
func (p *Partition) TargetsForVoters(nodes []NodeID) []Target {
	var targets []Target
	for _, n := range nodes {
		targets = append(targets, Target{Node: n})
	}
	for _, r := range p.Replicas {
		if r.Role == Reader && !slices.Contains(nodes, r.Node) {
			targets = append(targets, Target{Node: r.Node, Role: Reader})
		}
	}
	return targets
}
