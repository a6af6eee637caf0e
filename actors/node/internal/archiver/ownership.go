package archiver

import (
	"context"

	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Owner returns the bucket through which the node writes and deletes objects, or nil if the node
// has no object store.
func (a *Archiver) Owner() *tiering.Owner { return a.owner }

// ownerCluster implements tiering.Cluster.
type ownerCluster struct {
	*nodectx.Node
	archiver *Archiver
}

func (c ownerCluster) Sync() error { return c.archiver.SyncMetadata() }

func (c ownerCluster) Commit(ctx context.Context, command metadata.Command) error {
	return c.archiver.Submit(ctx, command)
}

func (c ownerCluster) RequireSharedBucket() error {
	return c.archiver.requireSharedBucket(metadata.MetaRaftGroup)
}

func (c ownerCluster) MetaStatus() tiering.MetaStatus {
	ref := c.MetaReplica()
	if ref == nil {
		return tiering.MetaStatus{}
	}
	v := ref.View()
	return tiering.MetaStatus{Term: v.Epoch, HasLeader: v.Leader != 0, IsLeader: v.Role == replica.Leader}
}

// renewClaim renews the cluster's claim to its objects until the node stops.
func (a *Archiver) renewClaim() {
	for ; !a.node.Stopped(); a.node.Sleep(a.owner.Interval()) {
		err := a.owner.Renew(a.node.Context)
		if !a.node.IsMetaLeader() {
			err = nil // The next leader continues.
		}
		a.setBucketError(&a.renewErr, err)
	}
}
