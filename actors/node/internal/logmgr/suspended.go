package logmgr

import (
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/component/clustertime"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
)

// Reasons for suspended or overdue work, as shown in cluster status.
const (
	reasonNoClusterTime = "too few nodes reported their time at the last check; start or reconnect the other nodes"
	reasonClockSkew     = "the node clocks disagreed at the last check; synchronize them"
	reasonStaleMetadata = "the metadata could not be confirmed at the last check; check the metadata leader"
	reasonMirrorPaused  = "the topic's mirror is paused; resume it"
	reasonThrottledMove = "a throttled move makes it less frequent; raise the throttle, or set max.compaction.lag.ms"
	reasonNoSpace       = "a replica has insufficient disk space for the output; free space or enlarge the disk"
	reasonBackup        = "a running backup has not read the partition yet"
	reasonSlowPass      = "the current pass has run for over an hour; " +
		"check the node's load and log.cleaner.io.max.bytes.per.second"
)

// overduePassDuration is the duration above which a compaction pass is reported with reasonSlowPass.
const overduePassDuration = time.Hour

// suspensions records the work that the latest passes skipped. It is safe for concurrent use.
type suspensions struct {
	mu             sync.Mutex
	retention      clusterhealth.Suspension // zero if the last check was complete
	internal, user compactionPass
}

// compactionPass is the progress of one compaction worker.
type compactionPass struct {
	started time.Time                  // zero between passes
	skipped []clusterhealth.Suspension // by the last finished pass
}

func (s *suspensions) recordRetention(now clustertime.Time, metadataCurrent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case !metadataCurrent:
		s.retention = clusterhealth.Suspension{Work: "retention", Detail: reasonStaleMetadata}
	case !now.OK:
		s.retention = clusterhealth.Suspension{Work: "retention", Detail: reasonNoClusterTime}
	case !now.Confirmed:
		s.retention = clusterhealth.Suspension{Work: "producer expiration", Detail: reasonClockSkew}
	default:
		s.retention = clusterhealth.Suspension{}
	}
}

func (s *suspensions) passLocked(internal bool) *compactionPass {
	if internal {
		return &s.internal
	}
	return &s.user
}

func (s *suspensions) beginPass(internal bool, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.passLocked(internal).started = now
}

func (s *suspensions) endPass(internal bool, skipped []clusterhealth.Suspension) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*s.passLocked(internal) = compactionPass{skipped: skipped}
}

func (s *suspensions) list(now time.Time) (all []clusterhealth.Suspension) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.retention.Work != "" {
		all = append(all, s.retention)
	}
	if s.internal.isOverdue(now) || s.user.isOverdue(now) {
		all = append(all, clusterhealth.Suspension{Work: "compaction", Detail: reasonSlowPass})
	}
	all = append(all, s.internal.skipped...)
	return append(all, s.user.skipped...)
}

func (p *compactionPass) isOverdue(now time.Time) bool {
	return !p.started.IsZero() && now.Sub(p.started) > overduePassDuration
}

// SuspendedWork returns the retention and compaction work that was last skipped or is overdue.
func (mgr *Manager) SuspendedWork() []clusterhealth.Suspension {
	return mgr.suspended.list(mgr.nodeCtx.Now())
}
