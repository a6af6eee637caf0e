package logmgr

import (
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// maintenanceTimeout limits the time for which unresponsive replicas delay a retention pass.
const maintenanceTimeout = time.Second

// RunRetention periodically instructs local leaders to apply retention and expire idle producers,
// until the node stops.
func (mgr *Manager) RunRetention() {
	interval := mgr.nodeCtx.Settings().Millis("log.retention.check.interval.ms")
	mgr.Clock.Measure() // initializes the offset used by Clock.At

	// As in Kafka, producers expire at their own interval. Otherwise a short
	// producer.id.expiration.ms would have no effect until the next retention pass.
	producerInterval := mgr.nodeCtx.Settings().Millis("producer.id.expiration.check.interval.ms")
	if producerInterval < interval {
		mgr.nodeCtx.StartTask(func() {
			mgr.nodeCtx.Every(producerInterval, func(time.Time) { mgr.expireState(false) })
		})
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

	pending := make(map[storage.RaftGroupID]*pendingMaintenance)
	mgr.forEachLedPartition(func(p *metadata.Partition, ref *replica.Ref, t *metadata.Topic) {
		policy := mgr.nodeCtx.Image().RetentionPolicy(t)
		policy.Delete = policy.Delete && deleteRecords
		pending[ref.RaftGroup] = mgr.enforceRetention(p, ref, replica.Maintain{
			Policy:     policy,
			Now:        now.MS, // 0 disables time-based retention; size-based retention still applies
			Expiration: expiration,
		})
	})

	if deleteRecords {
		mgr.searchExpired(pending, now.MS)
	}
}

// pendingMaintenance receives a replica's response. The other fields are valid after done is closed.
type pendingMaintenance struct {
	done      chan struct{}
	search    partition.ExpiryRange
	searchDue bool
}

// enforceRetention sends m to the replica without waiting for the response.
func (mgr *Manager) enforceRetention(p *metadata.Partition, ref *replica.Ref, m replica.Maintain) *pendingMaintenance {
	pending := &pendingMaintenance{done: make(chan struct{})}
	m.EnforceRetention = true
	m.Done = func(t replica.MaintenanceResult) {
		if t.NewLogStart >= 0 {
			mgr.nodeCtx.Log.Info("retention deleted records",
				"topic", p.Topic, "partition", p.Index, "log_start", t.NewLogStart)
		}
		pending.search = t.Search
		pending.searchDue = t.SearchDue
		close(pending.done)
	}

	ref.Send(&m)
	return pending
}

// searchExpired runs the searches that the replicas request, one at a time, and sends them the results.
//
// A segment of a replica's index can cover about 2% of the log's bytes or time span. If
// segment.bytes or segment.ms is smaller, deleting only whole segments would retain records for
// longer than Kafka does. The search finds the boundary within a segment by timestamp.
func (mgr *Manager) searchExpired(pending map[storage.RaftGroupID]*pendingMaintenance, now int64) {
	deadline := mgr.nodeCtx.Now().Add(maintenanceTimeout)
	mgr.forEachLedPartition(func(p *metadata.Partition, ref *replica.Ref, t *metadata.Topic) {
		m := pending[ref.RaftGroup]
		timeout := max(deadline.Sub(mgr.nodeCtx.Now()), time.Millisecond)
		if m == nil || mgr.nodeCtx.Stopped() {
			return
		}
		responded := mgr.nodeCtx.Wait(timeout, m.done) == 0
		if !responded || !m.searchDue {
			return
		}

		policy := mgr.nodeCtx.Image().RetentionPolicy(t)
		switch expired, err := ref.View().WithClass(iosched.Maintenance).FindExpired(m.search); {
		case err != nil:
			mgr.nodeCtx.Log.Debug("search for expired records failed; it will be retried",
				"topic", p.Topic, "partition", p.Index, "error", err)
		case expired.To > expired.From:
			mgr.enforceRetention(p, ref, replica.Maintain{Policy: policy, Now: now, Expired: expired})
		}
	})
}

// forEachLedPartition calls f for every locally led partition. It rereads the image each time,
// because f may be slow.
func (mgr *Manager) forEachLedPartition(f func(*metadata.Partition, *replica.Ref, *metadata.Topic)) {
	for _, ref := range mgr.Replicas.All() {
		if p, t := mgr.ledPartition(ref); p != nil {
			f(p, ref, t)
		}
	}
}

// ledPartition returns the current metadata of the partition that ref leads, or nil. The metadata
// Raft group is not a partition.
func (mgr *Manager) ledPartition(ref *replica.Ref) (*metadata.Partition, *metadata.Topic) {
	image := mgr.nodeCtx.Image()
	p := image.RaftGroup(ref.RaftGroup)
	if p == nil || image.Topics[p.Topic] == nil || ref.View().Role != replica.Leader {
		return nil, nil
	}
	return p, image.Topics[p.Topic]
}
