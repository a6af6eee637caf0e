package metadata

import (
	"slices"

	"github.com/troupe-mq/troupe/storage"
)

// NeedsMembershipReport reports whether a report of these members would change the partition.
func (p *Partition) NeedsMembershipReport(voters, learners []storage.ReplicaID) bool {
	for _, r := range p.Replicas {
		voter, learner := slices.Contains(voters, r.ID), slices.Contains(learners, r.ID)
		hasRole := r.Role == Voter && voter || r.Role == Reader && learner
		if hasRole == r.Pending || r.Reinstated && !voter && !learner {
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
