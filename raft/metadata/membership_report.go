package metadata

import (
	"slices"

	"github.com/troupe-mq/troupe/storage"
)

// NeedsMembershipReport reports whether a report of these members would change the partition. It
// returns false for the transient extra voter that exists while a departing leader transfers
// leadership, because canceling the reassignment would then restore too many voters.
func (p *Partition) NeedsMembershipReport(voters, learners []storage.ReplicaID) bool {
	if len(voters) > p.ReplicationFactor() && len(voters) > len(p.CurrentVoters()) {
		return false
	}
	for _, r := range p.Replicas {
		voter, learner := slices.Contains(voters, r.ID), slices.Contains(learners, r.ID)
		hasRole := r.Role == Voter && voter || r.Role == Reader && learner
		if hasRole == r.Pending || r.Reinstated && !voter && !learner {
			return true
		}
	}
	return slices.ContainsFunc(p.Leaving, func(r Replica) bool {
		return !slices.Contains(voters, r.ID) && !slices.Contains(learners, r.ID)
	})
}
