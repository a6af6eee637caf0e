package node

import (
	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/backup/manager"
)

// Backups returns the cluster's backup and restore operations.
func (n *Node) Backups() backup.Service { return n.backups }

func (n *builder) newBackupManager() *manager.Manager {
	return manager.New(n.nodeCtx, manager.Options{
		Owner:        n.tiered.archiver.Owner(),
		Metadata:     n.meta,
		Clock:        n.clock,
		RPCs:         n.rpcs,
		Topics:       n,
		Groups:       n.groups,
		Transactions: n.transactions.Host,
		Leaders:      n.leaders,
		Replicas:     n.replicas,
		Shares:       n.shares,
		Space:        n.space,
	})
}
