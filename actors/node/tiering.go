package node

import (
	"errors"

	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/actors/tiering/archiver"
	"github.com/troupe-mq/troupe/actors/tiering/remotecache"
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

func (n *builder) tieringMemory() int64 {
	if n.config.Memory > 0 {
		return n.config.Memory / tieringMemoryDivisor
	}
	return defaultTieringBytes
}

// initArchiver creates the archiver. Without an object store, it only reports the tiered partitions
// that it cannot serve.
func (n *builder) initArchiver() {
	o := archiver.Options{
		Host: n.host, Metadata: n.meta, Clock: n.clock, Replicas: n.replicas, Leaders: n.leaders,
		Memory: n.tieringMemory(),
	}
	if n.tiered.bucket != nil { // avoids a typed nil in the interface
		o.Bucket = n.tiered.bucket
	}
	a := archiver.New(n.nodeCtx, o)
	n.tiered.archiver = a
	n.register(component{name: "archiver", rpcs: a.RegisterRPCs, runAsMember: tasks{a.Run}})
}

// openTieredStorage creates the object store client and the read cache without contacting the
// bucket.
func (n *builder) openTieredStorage() error {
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
	n.tiered.cache = remotecache.New(remotecache.Options{
		Runtime:  n.nodeCtx,
		Context:  n.nodeCtx.Context,
		Go:       n.nodeCtx.StartTask,
		Bucket:   n.tiered.bucket,
		Logger:   n.nodeCtx.Log,
		MaxBytes: n.tieringMemory(),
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
