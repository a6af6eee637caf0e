package node

import (
	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/backup/manager"
)

// Backups returns the cluster's backup and restore operations.
func (n *Node) Backups() backup.Service { return n.backups }

func (b *builder) newBackupManager() *manager.Manager {
	return manager.New(b.nodeCtx, manager.Options{
		Owner:        b.tiered.archiver.Owner(),
		Metadata:     b.meta,
		Clock:        b.clock,
		RPCs:         b.rpcs,
		Topics:       b,
		Groups:       b.groups,
		Transactions: b.transactions.Host,
		Leaders:      b.leaders,
		Replicas:     b.replicas,
		Shares:       b.shares,
		Space:        b.space,
	})
}
