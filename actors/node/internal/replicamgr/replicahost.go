package replicamgr

import (
	"errors"

	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// replicaHost is the node as its replica actors see it.
type replicaHost struct{ hosting *Hosting }

var _ replica.Node = replicaHost{}

// Write implements replica.Node.
func (g replicaHost) Write(w groupcommit.Write) { g.hosting.Journal.Write(w) }

// Send implements replica.Node.
func (g replicaHost) Send(to metadata.NodeID, m transport.RaftMessage) bool {
	switch {
	case !g.hosting.here.Transport.Up(to):
		return false // the links would say so, too, by a message that costs the replica a turn
	case g.hosting.Space.IsPeerFull(to) && logmgr.ConsumesDiskSpace(m.RaftGroup, m.Message):
		return true // it would be dropped there
	}
	g.hosting.here.Transport.Send(to, m)
	return true
}

// RequestChunks implements replica.Node.
func (g replicaHost) RequestChunks(to metadata.NodeID, p *raft.ChunkRequest) {
	if g.hosting.noRoom() {
		return // what came would be dropped; the replica asks again
	}
	g.hosting.here.Transport.RequestChunks(to, p)
}

// Flush implements replica.Node.
func (g replicaHost) Flush() { g.hosting.here.Transport.Flush() }

// RefreshMembers implements replica.Node.
func (g replicaHost) RefreshMembers(r *replica.Ref, term uint64) { g.hosting.unsure.add(r, term) }

// OnViewChanged implements replica.Node.
func (g replicaHost) OnViewChanged(v *replica.View) { g.hosting.Leaders.OnViewChanged(v) }

// OnSnapshotRestored implements replica.Node.
func (g replicaHost) OnSnapshotRestored(s storage.RaftGroupID, r storage.ReplicaID, index uint64) {
	g.hosting.here.Log.Info("a replica caught up by a snapshot and the log that goes with it", "shard", s, "replica", r, "index", index)
	g.hosting.restored.Add(1)
}

// Quarantine implements replica.Node.
func (g replicaHost) Quarantine(s storage.RaftGroupID, r storage.ReplicaID, cause error) {
	if errors.Is(cause, errPassing) && errors.Is(cause, storage.ErrCorrupt) {
		g.hosting.stalled(s, r, cause)
		return
	}
	if errors.Is(cause, metadata.ErrUpgradeRequired) || errors.Is(cause, errPassing) {
		// a newer build goes on with it, or this one once the disk can be read again
		g.hosting.here.FatalUnlessStopping(cause)
		return
	}
	g.hosting.here.Log.Error("a replica is quarantined: it neither votes nor serves any more", "shard", s, "replica", r, "error", cause)
	g.hosting.Journal.Write(groupcommit.Write{
		// a restart must not make it forget that
		Append: storage.Append{State: storage.State{RaftGroup: s, Replica: r}, Quarantine: true},
		// it was never there
		Refused: func(error) {},
		Done: func() {
			if s == metadata.MetaRaftGroup {
				g.hosting.here.FatalUnlessStopping(cause)
			}
		},
	})
	if p := g.hosting.here.Image().RaftGroup(s); p != nil && s != metadata.MetaRaftGroup {
		g.hosting.lose(metadata.PlacedReplica{Partition: p, Replica: metadata.Replica{ID: r}}, cause)
	}
}
