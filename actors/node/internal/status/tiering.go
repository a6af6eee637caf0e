package status

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/replica/remotecache"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/actors/tiering/archiver"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage"
)

// TieringStats describes a node's use of the object store.
type TieringStats struct {
	archiver.Status
	Requests []tiering.RequestStats
	Cache    remotecache.Stats
}

func (o *Observer) tieringStats() TieringStats {
	if o.Tiering == nil {
		return TieringStats{}
	}
	return o.Tiering()
}

// tieringWaits returns the tiered storage operations whose latest attempt failed.
func (o *Observer) tieringWaits() (found []activeWait) {
	s := o.tieringStats()
	if s.BucketErr != nil {
		found = append(found, activeWait{kind: clusterhealth.UploadStalled, detail: s.BucketErr.Error()})
	}
	if s.AwaitsOwnership {
		found = append(found, activeWait{
			kind:   clusterhealth.OwnershipPending,
			detail: "the cluster is checking that no copy of it uses the object store",
		})
	}

	for id, p := range s.Partitions {
		if p.Err != nil {
			found = append(found, activeWait{raftGroup: id, kind: clusterhealth.UploadStalled, detail: p.Err.Error()})
		}
	}

	for _, f := range s.Cache.Failing {
		w := activeWait{raftGroup: o.uploaderOf(f.Key), kind: clusterhealth.RemoteReadFailing, detail: f.Err.Error()}
		if !slices.Contains(found, w) { // Several blocks of an object can fail.
			found = append(found, w)
		}
	}
	return found
}

// uploaderOf returns the partition that uploaded an object, or 0 if it is not in this cluster. A
// restored topic reads the objects of its source.
func (o *Observer) uploaderOf(key string) storage.RaftGroupID {
	id, index, ok := remotelog.ParsePartition(key)
	if t := o.nodeCtx.Image().ByID[id]; ok && t != nil && int(index) < len(t.Partitions) {
		return t.Partitions[index].RaftGroup
	}
	return 0
}
