package node

import (
	"fmt"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/backup/manager"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Backups returns the cluster's backup and restore operations.
func (n *Node) Backups() backup.Service { return n.backups }

func (b *builder) newBackupManager() *manager.Manager {
	return manager.New(b.nodeCtx, manager.Options{
		Owner:        b.tiered.archiver.Owner(),
		Source:       b.tiered.source,
		Metadata:     b.meta,
		Clock:        b.clock,
		RPCs:         b.rpcs,
		Topics:       b,
		Groups:       b.groups,
		Transactions: b.transactions.Host,
		Markers:      b.transactions,
		Leaders:      b.leaders,
		Replicas:     b.replicas,
		Shares:       b.shares,
		Space:        b.space,
		Registry:     b.registryService,
	})
}

// openBackupSource creates the client of backup.source.url without contacting the bucket. Only the
// startup configuration can name this bucket, because it is read with the node's credentials and
// file permissions.
func (b *builder) openBackupSource() error {
	url := b.Setting("backup.source.url").Text()
	if url == "" {
		return nil
	}

	open := b.env.Bucket
	if open == nil {
		open = objstore.OpenReadOnly
	}
	bucket, err := open(b.nodeCtx.Context, url)
	if err != nil {
		return fmt.Errorf("backup.source.url: %w", err)
	}

	b.tiered.source = tiering.NewMeteredBucket(bucket, b.nodeCtx,
		b.nodeCtx.Settings().Millis("object.store.request.timeout.ms"))
	b.register(component{name: "backup source", close: bucket.Close})
	return nil
}
