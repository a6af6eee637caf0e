package recovery

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// discardableCorruptReplicas returns the corrupt replicas whose partition still has an intact
// voter. Otherwise a corrupt replica is retained, because it has more data than any replica that
// was still catching up.
func discardableCorruptReplicas(image *metadata.Image, survivors []Survivor) map[storage.ReplicaID]bool {
	hasIntactVoter := make(map[storage.RaftGroupID]bool)
	for _, s := range survivors {
		if part := image.RaftGroup(s.RaftGroup); part != nil && !s.IsBlank() {
			votes := func(r metadata.Replica) bool { return r.ID == s.Replica }
			hasIntactVoter[s.RaftGroup] = hasIntactVoter[s.RaftGroup] ||
				slices.ContainsFunc(part.CurrentVoters(), votes)
		}
	}

	discardable := make(map[storage.ReplicaID]bool)
	for _, s := range survivors {
		isDiscardable := s.OutOfService && hasIntactVoter[s.RaftGroup]
		discardable[s.Replica] = discardable[s.Replica] || isDiscardable
	}
	return discardable
}
