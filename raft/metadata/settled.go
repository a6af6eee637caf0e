package metadata

import (
	"slices"

	"github.com/troupe-mq/troupe/storage"
)

// Settles reports whether it would change anything to tell that the shard was seen with these
// members. While a leader that is to leave hands over there is one voter more than before and
// afterwards. That is not told: a move that is called off would go back to that many.
func (p *Partition) Settles(voters, learners []storage.ReplicaID) bool {
	if len(voters) > p.ReplicationFactor() && len(voters) > len(p.CurrentVoters()) {
		return false
	}
	for _, r := range p.Replicas {
		voter, learner := slices.Contains(voters, r.ID), slices.Contains(learners, r.ID)
		in := r.Role == Voter && voter || r.Role == Reader && learner
		if in == r.Pending || r.Reinstated && !voter && !learner {
			return true
		}
	}
	return slices.ContainsFunc(p.Leaving, func(r Replica) bool { return !slices.Contains(voters, r.ID) && !slices.Contains(learners, r.ID) })
}
