package node

import (
	"errors"

	"github.com/troupe-mq/troupe/actors/node/internal/archiver"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/replica/remotecache"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// tieredStorage holds the components that use the object store. Without one, only archiver is set.
type tieredStorage struct {
	bucket   *tiering.MeteredBucket
	cache    *remotecache.Cache
	archiver *archiver.Archiver
}

// The upload buffers and the remote read cache each have a budget of
// Config.Memory/tieringMemoryDivisor, or defaultTieringBytes when no memory limit is set.
const (
	tieringMemoryDivisor = 16
	defaultTieringBytes  = 128 << 20
)

// openTieredStorage creates the object store client without contacting the bucket.
func (n *builder) openTieredStorage() error {
	memory := int64(defaultTieringBytes)
	if n.config.Memory > 0 {
		memory = n.config.Memory / tieringMemoryDivisor
	}
	if err := n.openBucket(memory); err != nil {
		return err
	}
	n.tiered.archiver = archiver.New(n.nodeCtx, archiver.Options{
		Replicas:     n.replicas.All,
		Settings:     n.Setting,
		Memory:       memory,
		ClusterTime:  func() int64 { return n.clock.Measure().MS },
		SyncMetadata: n.meta.Sync,
		Submit:       n.meta.Commit,
	})
	n.register(component{
		name: "archiver", rpcs: n.tiered.archiver.RegisterRPCs, runAsMember: tasks{n.tiered.archiver.Run},
	})
	return nil
}

// openBucket creates the client and the read cache if the node has an object store.
func (n *builder) openBucket(memory int64) error {
	url := n.Setting("object.store.url").Text()
	if url == "" {
		if n.Setting("remote.log.storage.system.enable").Bool() {
			return errors.New("node: remote.log.storage.system.enable requires object.store.url")
		}
		return nil
	}
	open := n.env.Bucket
	if open == nil {
		open = objstore.Open
	}
	bucket, err := open(n.nodeCtx.Context, url)
	if err != nil {
		return err
	}
	n.tiered.bucket = tiering.NewMeteredBucket(bucket, n.nodeCtx,
		n.nodeCtx.Settings().Millis("object.store.request.timeout.ms"))
	n.register(component{name: "object store", close: n.tiered.bucket.Close})
	n.nodeCtx.Bucket = n.tiered.bucket
	n.tiered.cache = remotecache.New(remotecache.Options{
		Runtime:  n.nodeCtx,
		Context:  n.nodeCtx.Context,
		Go:       n.nodeCtx.StartTask,
		Bucket:   n.tiered.bucket,
		Logger:   n.nodeCtx.Log,
		MaxBytes: memory,
		Limits: func() remotecache.Limits {
			return remotecache.Limits{
				Loads:          int(n.nodeCtx.Settings().Number("remote.log.reader.threads")),
				BytesPerSecond: n.nodeCtx.Settings().Number("remote.log.manager.fetch.max.bytes.per.second"),
				WaitTimeout:    n.nodeCtx.Settings().Millis("remote.list.offsets.request.timeout.ms"),
			}
		},
	})
	return nil
}

func (t *tieredStorage) stats() status.TieringStats {
	return status.TieringStats{Status: t.archiver.Status(), Requests: t.bucket.Stats(), Cache: t.cache.Stats()}
}
