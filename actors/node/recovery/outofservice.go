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
	whole := make(map[storage.ShardID]bool)
	for _, s := range survivors {
		if part := image.Shard(s.Shard); part != nil && !s.Blank() {
			votes := func(r metadata.Replica) bool { return r.ID == s.Replica }
			whole[s.Shard] = whole[s.Shard] || slices.ContainsFunc(part.Electorate(), votes)
		}
	}
	damaged := make(map[storage.ReplicaID]bool)
	for _, s := range survivors {
		damaged[s.Replica] = damaged[s.Replica] || s.OutOfService && whole[s.Shard]
	}
	return damaged
}
