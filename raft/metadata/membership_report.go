package metadata

import (
	"slices"

	"github.com/troupe-mq/troupe/storage"
)

// NeedsMembershipReport reports whether a report of these members would change the partition.
func (p *Partition) NeedsMembershipReport(voters, learners []storage.ReplicaID) bool {
	for _, r := range p.Replicas {
		voter := slices.Contains(voters, r.ID)
		learner := slices.Contains(learners, r.ID)

		// A replica should be pending exactly if it lacks its role.
		pendingIsStale := r.hasAssignedRole(voter, learner) == r.Pending
		reinstatedTooLate := r.Reinstated && !voter && !learner
		if pendingIsStale || reinstatedTooLate {
			return true
		}
	}

	return slices.ContainsFunc(p.Leaving, func(r Replica) bool {
		if slices.Contains(voters, r.ID) {
			return r.Pending || r.Role != Voter
		}
		return !slices.Contains(learners, r.ID)
	})
}

// hasAssignedRole reports whether r's observed Raft membership matches r.Role.
func (r Replica) hasAssignedRole(voter, learner bool) bool {
	return (r.Role == Voter && voter) || (r.Role == Reader && learner)
}
