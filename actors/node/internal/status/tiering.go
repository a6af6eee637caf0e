package status

import (
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/archiver"
	"github.com/troupe-mq/troupe/actors/replica/remotecache"
	"github.com/troupe-mq/troupe/actors/tiering"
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
		found = append(found, activeWait{phase: health.Archiving, detail: s.BucketErr.Error()})
	}
	for id, p := range s.Partitions {
		if p.Err != nil {
			found = append(found, activeWait{raftGroup: id, phase: health.Archiving, detail: p.Err.Error()})
		}
	}
	return found
}
