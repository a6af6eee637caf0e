package replicamgr

import (
	"fmt"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// options are what a replica of a shard on this node is opened with.
func (hs *Hosting) options(state storage.State, h *hosted) replica.Options {
	o := hs.Replica
	o.RaftGroup, o.Replica, o.Self, o.Members, o.Version = state.RaftGroup, state.Replica, hs.here.ID, h.members, h.version
	o.TailCacheBytes = func() int { return hs.CacheBytes(hs.Placed()) }
	if o.Limits.CacheBytes == 0 {
		// of entries that the tail holds too, for the most part
		o.Limits.CacheBytes = uint64(o.TailCacheBytes())
	}
	if o.Limits.CheckpointBytes == 0 {
		o.Limits.CheckpointBytes = checkpointBytes(hs.Placed())
	}
	o.State, o.Store, o.Node, o.HasDiskSpace = state, hs.Store(), replicaHost{hs}, hs.Space.HasSpace
	o.Now = func() int64 { return hs.here.Now().UnixMilli() }
	return o
}

// A node that was killed reads and applies again what lies behind the checkpoints of its replicas.
// replayBytes is how much that is to be for all of them, as far as the bounds for one allow: with
// less the checkpoints themselves would weigh.
const (
	replayBytes = 128 << 20
	leastReplay = 128 << 10
	mostReplay  = 1 << 20
)

// checkpointBytes is after how many bytes one of so many replicas has a checkpoint.
func checkpointBytes(replicas int64) uint64 {
	return uint64(min(max(replayBytes/max(replicas, 1), leastReplay), mostReplay))
}

// spawner starts a replica's actor and keeps its address in h.
func (hs *Hosting) spawner(h *hosted) replica.Spawner {
	return func(a *replica.Actor) (replica.Mailbox, error) {
		address, err := hs.Host.Spawn(a.Name(), a)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errPassing, err)
		}
		h.address = address
		return address.Send, nil
	}
}

// OpenMeta opens this node's replica of __meta.
func (hs *Hosting) OpenMeta() error {
	state, members, version, err := hs.Membership.MetaState()
	if err != nil {
		return fmt.Errorf("this node's replica of the metadata: %w", err)
	}
	h := &hosted{members: members, version: version, commit: max(state.Commit, version)}
	h.ref, err = replica.OpenMetadata(hs.options(state, h), hs.Local, hs.spawner(h), hs.imageApplied)
	if err != nil {
		return err
	}
	hs.replicas.change(map[storage.RaftGroupID]*hosted{metadata.MetaRaftGroup: h}, nil)
	hs.here.SetMetaReplica(h.ref)
	return nil
}

// imageApplied is called by the actor of __meta with every image. A replica that is opened again
// shows those of its checkpoint and of its log once more: what was known does not become unknown by
// it, or replicas would be taken for deleted.
func (hs *Hosting) imageApplied(i *metadata.Image) {
	if i.Index >= hs.here.Image().Index {
		hs.here.SetImage(i)
	}
}
