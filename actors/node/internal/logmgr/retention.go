package logmgr

import (
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// RunRetention periodically instructs local leaders to apply retention and expire idle producers,
// until the node stops. It does not wait for the replicas.
func (mgr *Manager) RunRetention() {
	interval := mgr.nodeCtx.Settings().Millis("log.retention.check.interval.ms")
	mgr.Clock.Measure() // initializes the offset used by Clock.At
	if d := mgr.nodeCtx.Settings().Millis("producer.id.expiration.check.interval.ms"); d < interval {
		mgr.nodeCtx.StartTask(func() { mgr.nodeCtx.Every(d, func(time.Time) { mgr.expireState(false) }) })
	}
	mgr.nodeCtx.Every(interval, func(time.Time) { mgr.expireState(true) })
}

// expireState instructs local leaders to expire idle producers and, if deleteRecords is set, to apply retention.
func (mgr *Manager) expireState(deleteRecords bool) {
	now := mgr.Clock.Measure()
	current := mgr.metadataCurrent("retention")
	mgr.suspended.recordRetention(now, current)
	if !current {
		return
	}
	expiration := mgr.nodeCtx.Settings().Number("producer.id.expiration.ms")
	if !now.Confirmed {
		expiration = 0 // prevents writing a timestamp to the log
	}
	mgr.forEachLedPartition(func(p *metadata.Partition, ref *replica.Ref, t *metadata.Topic) {
		policy := mgr.nodeCtx.Image().RetentionPolicy(t)
		policy.Delete = policy.Delete && deleteRecords
		ref.Send(&replica.Maintain{
			Policy:           policy,
			Now:              now.MS, // 0 disables time-based retention; size-based retention still applies
			EnforceRetention: true,
			Expiration:       expiration,
			Done: func(t replica.MaintenanceResult) {
				if t.NewLogStart >= 0 {
					mgr.nodeCtx.Log.Info("retention deleted records",
						"topic", p.Topic, "partition", p.Index, "log_start", t.NewLogStart)
				}
			},
		})
	})
}

// forEachLedPartition calls f for every locally led partition. It rereads the image each time,
// because f may be slow.
func (mgr *Manager) forEachLedPartition(f func(*metadata.Partition, *replica.Ref, *metadata.Topic)) {
	for _, ref := range mgr.Replicas.All() {
		image := mgr.nodeCtx.Image()
		p := image.RaftGroup(ref.RaftGroup)
		if p == nil || image.Topics[p.Topic] == nil || ref.View().Role != replica.Leader {
			continue // also skips the metadata Raft group, which has no topic
		}
		f(p, ref, image.Topics[p.Topic])
	}
}
