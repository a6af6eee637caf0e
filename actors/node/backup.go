package node

import (
	"context"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/node/internal/backupmgr"
)

// Backups returns the cluster's backup and restore operations.
func (n *Node) Backups() backup.Service { return n.backups }

func (n *builder) newBackupManager() *backupmgr.Manager {
	return backupmgr.New(n.nodeCtx, backupmgr.Options{
		Local:        n.nodeCtx.Config,
		Owner:        n.tiered.archiver.Owner(),
		LeaderOf:     n.leaders.LeaderOf,
		Replica:      n.Replica,
		Groups:       n.groups,
		Transactions: n.transactions.Host,
		ShareState:   n.shares.ExecuteStateCommand,
		SyncMetadata: n.meta.Sync,
		Submit:       n.Submit,
		RPCs:         n.rpcs,
		ClusterTime:  n.clock.At,
		FreeBytes:    n.clusterFreeBytes,
		CheckSpace:   n.space.CheckRestoreSpace,
		Topics:       n,
	})
}

// clusterFreeBytes returns the total free disk space that the nodes report.
func (n *builder) clusterFreeBytes(ctx context.Context) (free int64) {
	for _, node := range n.observer.Health(ctx).Nodes {
		free += node.DiskFree
	}
	return free
}
