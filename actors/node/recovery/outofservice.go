package recovery

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// outOfService returns the damaged replicas that others can go on without: those of partitions of
// which a whole voter is left. Where there is none, the damaged one has more than whoever was on
// its way there, and is kept.
func outOfService(image *metadata.Image, survivors []Survivor) map[storage.ReplicaID]bool {
	whole := make(map[storage.RaftGroupID]bool)
	for _, s := range survivors {
		if part := image.RaftGroup(s.RaftGroup); part != nil && !s.Blank() {
			votes := func(r metadata.Replica) bool { return r.ID == s.Replica }
			whole[s.RaftGroup] = whole[s.RaftGroup] || slices.ContainsFunc(part.CurrentVoters(), votes)
		}
	}
	damaged := make(map[storage.ReplicaID]bool)
	for _, s := range survivors {
		damaged[s.Replica] = damaged[s.Replica] || s.OutOfService && whole[s.RaftGroup]
	}
	return damaged
}
