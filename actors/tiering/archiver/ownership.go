package archiver

import (
	"context"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ownerCluster implements tiering.Cluster.
type ownerCluster struct {
	*nodectx.Node
	services *services
}

func (c ownerCluster) Sync() error { return c.services.Metadata.Sync() }

func (c ownerCluster) Disk() (metadata.NodeID, string) { return c.ID, c.services.DiskID }

func (c ownerCluster) Commit(ctx context.Context, command metadata.Command) error {
	return c.services.Metadata.Commit(ctx, command)
}

func (c ownerCluster) RequireSharedBucket() error {
	return c.services.requireSharedBucket(metadata.MetaRaftGroup)
}

func (c ownerCluster) HasDiverged() bool { return len(c.Separations()) > 0 }

func (c ownerCluster) MetaStatus() tiering.MetaStatus {
	ref := c.MetaReplica()
	if ref == nil {
		return tiering.MetaStatus{}
	}
	v := ref.View()
	return tiering.MetaStatus{Term: v.Epoch, HasLeader: v.Leader != 0, IsLeader: v.Role == replica.Leader}
}
