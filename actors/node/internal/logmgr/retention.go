package logmgr

import (
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Retain has the led logs trimmed by their topics' policies, and silent producers forgotten, once
// in a while, until the node stops. It waits for none of them.
func (u *Upkeep) Retain() {
	every := u.Settings.Millis("log.retention.check.interval.ms")
	u.refreshClusterTime() // others ask what it was
	u.here.Every(every, func(time.Time) {
		expiration := u.Settings.Number("producer.id.expiration.ms")
		now := u.refreshClusterTime()
		if !u.metadataCurrent("retention") {
			return
		}
		if !now.ok {
			now.ms = 0 // nothing is old: what is too much is deleted all the same
		}
		if !now.confirmed {
			expiration = 0 // no reading is put into a log
		}
		u.led(func(p *metadata.Partition, ref *replica.Ref, t *metadata.Topic) {
			ref.Send(&replica.Maintain{Policy: t.Settings().Policy, Now: now.ms, EnforceRetention: true, Expiration: expiration, Done: func(t replica.MaintenanceResult) {
				if t.NewLogStart >= 0 {
					u.here.Log.Info("old records are deleted", "topic", p.Topic, "partition", p.Index, "log_start", t.NewLogStart)
				}
			}})
		})
	})
}

// led calls f with the partitions that this node leads, and with their topics as they are at that
// moment: f may take long.
func (u *Upkeep) led(f func(*metadata.Partition, *replica.Ref, *metadata.Topic)) {
	for _, ref := range u.Replicas.All() {
		image := u.here.Image()
		p := image.RaftGroup(ref.RaftGroup)
		if p == nil || image.Topics[p.Topic] == nil || ref.View().Role != replica.Leader {
			continue // __meta is no topic's
		}
		f(p, ref, image.Topics[p.Topic])
	}
}
