package replicamgr

import (
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// assignment tracks the partition replicas that the metadata assigns to this node, and the Raft
// groups in which the running replica may differ from them. The zero value is empty. Only the
// reconciliation goroutine accesses it.
type assignment struct {
	image       *metadata.Image
	incarnation uint64
	// placed equals image.ReplicasOnNode for the incarnation.
	placed map[storage.RaftGroupID]metadata.PlacedReplica
	dirty  []storage.RaftGroupID // may contain duplicates
}

// advance applies the differences to the previous image, and marks the affected Raft groups dirty.
func (a *assignment) advance(image *metadata.Image, node metadata.NodeID, incarnation uint64) {
	// Another incarnation has other replicas even in unchanged partitions.
	if a.image == nil || a.incarnation != incarnation {
		a.dirty = slices.AppendSeq(a.dirty, maps.Keys(a.placed))
		a.image = nil
		a.incarnation = incarnation
		a.placed = make(map[storage.RaftGroupID]metadata.PlacedReplica)
	}

	removed, added := metadata.DiffPartitions(a.image, image)
	a.image = image

	for _, p := range removed {
		if _, ok := a.placed[p.RaftGroup]; ok {
			delete(a.placed, p.RaftGroup)
			a.markDirty(p.RaftGroup)
		}
	}
	for _, p := range added {
		if r, ok := p.ReplicaOnNode(node, incarnation); ok {
			a.placed[p.RaftGroup] = metadata.PlacedReplica{Partition: p, Replica: r}
			a.markDirty(p.RaftGroup)
		}
	}
}

// markDirty includes a Raft group in the next reconciliation, even if its partition is unchanged.
func (a *assignment) markDirty(s storage.RaftGroupID) {
	if s != metadata.MetaRaftGroup {
		a.dirty = append(a.dirty, s)
	}
}

// takeDirty returns the dirty Raft groups in ascending order, and marks them clean.
func (a *assignment) takeDirty() []storage.RaftGroupID {
	dirty := a.dirty
	a.dirty = nil
	slices.Sort(dirty)
	return slices.Compact(dirty)
}
