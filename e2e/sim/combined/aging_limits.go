package combined

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// The deadlines in this file follow docs/concepts/retention.md.
const (
	// maxStepDelay is the time by which idle periods can delay an intermediate step of a removal, such as the first
	// compaction of a tombstone. A periodic task can miss its turn between two of them.
	maxStepDelay = 4 * maxIdleTime
	// The longest default check intervals of logs, and of coordinators and backups.
	logCheckInterval   = 5 * time.Minute
	stateCheckInterval = time.Hour
	// attemptsPerInterval is the number of observations of an overdue removal per check interval.
	attemptsPerInterval = 15
)

// leftover is abandoned state that must exist for limit after its last use, and expire within another delay.
type leftover struct {
	name         string
	used         attempt
	limit, delay time.Duration
	exists       func() (bool, error)
}

// auditTimeLimits verifies that nothing has been removed too early, and that everything that is due is removed.
func (a *aging) auditTimeLimits() {
	now := a.Now
	for i, s := range a.streams {
		l := pick(a.scenario, s.logs)
		a.awaitRemoval(logCheckInterval, func() error { return a.auditLog(a.primary, s.profile, l, now) })
		if i < len(profiles) && a.OneIn(4) {
			// The mirror's limits count from the time at which it copies a record or learns of its removal.
			due := now - world.Instant(maxStepDelay)
			a.awaitRemoval(logCheckInterval, func() error { return a.auditLog(a.standby, s.profile, l, due) })
			a.outcomes["mirror audits"]++
		}
	}

	a.leftovers = slices.DeleteFunc(a.leftovers, a.auditLeftover)
	a.awaitRemoval(stateCheckInterval, func() error { return a.checkRestorePoints(now) })
}

// awaitRemoval reports a violation unless check succeeds within two intervals of the responsible periodic task.
func (a *aging) awaitRemoval(interval time.Duration, check func() error) {
	err := check()
	for i := 0; err != nil && i < 2*attemptsPerInterval; i++ {
		a.tracef("overdue: %v", err)
		a.idle(interval / attemptsPerInterval)
		err = check()
	}

	if err != nil {
		a.ReportViolation(world.TimeLimits, "%v", err)
	}
}

// auditLog reports a violation if l or its mirror has lost a record. It returns an error if it contains a record whose
// removal was due at the given time, or has yet to receive one from before that time.
func (a *aging) auditLog(on *cluster, p profile, l *log, due world.Instant) error {
	var c contents
	a.eventually("read a topic", func() (err error) {
		c, err = a.read(on, l.Topic, l)
		return err
	})

	if err := errors.Join(l.check(c, expectation{cutoff: never}, a.Now), p.checkNotEarly(l, c, a.Now)); err != nil {
		a.ReportViolation(world.NoDataLoss, "%s on %s: %v", l, on.Name, err)
	}

	err := errors.Join(l.checkEnd(c, due), p.checkRetention(l, c, due), p.checkCompaction(c, due))
	if err == nil && on == a.primary && p.localRetention > 0 {
		err = a.checkLocalRetention(p, l, c, due)
	}
	if err != nil {
		return fmt.Errorf("%s on %s: %w", l, on.Name, err)
	}

	if c.start > 0 {
		a.outcomes["audits after retention"]++
	}
	return nil
}

// checkEnd returns an error if c ends before a record that was visible at the given time.
func (l *log) checkEnd(c contents, at world.Instant) error {
	for _, r := range l.records {
		if r.offset >= c.end && r.visibility().ackedAt < at {
			return fmt.Errorf("the log ends at %d, before the acknowledged offset %d", c.end, r.offset)
		}
	}
	return nil
}

// withResolution adds the resolution of the segment index to an age limit.
func withResolution(limit time.Duration) time.Duration { return limit + (limit+maxStepDelay)/50 }

// checkAge returns an error if r is older than maxAge, which derives from the named setting.
func (r *record) checkAge(setting string, maxAge time.Duration, now world.Instant) error {
	if !r.isOlder(maxAge, now) {
		return nil
	}
	return fmt.Errorf("offset %d remains after %s, but %s allows at most %s",
		r.offset, time.Duration(now-r.sentAt).Round(time.Minute), setting, maxAge)
}

func (p profile) checkRetention(l *log, c contents, now world.Instant) error {
	if l.topic.retention == forever || len(c.records) == 0 {
		return nil
	}

	maxAge := withResolution(l.topic.retention)
	if p.localRetention > 0 {
		maxAge += week // segment.ms
	}
	return c.records[0].checkAge("retention.ms", maxAge, now)
}

func (a *aging) checkLocalRetention(p profile, l *log, c contents, now world.Instant) error {
	for _, m := range a.primary.RunningMachines() {
		ref := m.Process.Node.Replica(a.image().Partition(l.Topic, l.Index).RaftGroup)
		if ref == nil {
			continue
		}
		start := ref.View().LocalStart()
		if i := slices.IndexFunc(c.records, func(r *record) bool { return r.offset >= start }); i >= 0 {
			if err := c.records[i].checkAge("local.retention.ms", withResolution(p.localRetention), now); err != nil {
				return fmt.Errorf("%s: %w", m.Name(), err)
			}
		}
	}
	return nil
}

func (p profile) tombstoneRetention() time.Duration { return cmp.Or(p.deletion, day) }

// checkCompaction returns an error if c contains an overdue tombstone or superseded record.
func (p profile) checkCompaction(c contents, now world.Instant) error {
	if p.maxLag == 0 {
		return nil // Compaction has no deadline, so only checkGrowth applies.
	}

	maxLag := withResolution(p.maxLag)
	maxTombstoneAge := maxLag + maxStepDelay + withResolution(p.tombstoneRetention()) + p.tombstoneRetention()

	previous := make(map[int]*record)
	for _, r := range c.records {
		if old := previous[r.key]; old != nil && r.isOlder(maxLag, now) {
			return fmt.Errorf("offset %d was superseded %s ago, but max.compaction.lag.ms allows at most %s",
				old.offset, time.Duration(now-r.sentAt).Round(time.Minute), maxLag)
		}
		if r.tombstone {
			if err := r.checkAge("delete.retention.ms", maxTombstoneAge, now); err != nil {
				return err
			}
		}
		previous[r.key] = r
	}
	return nil
}

// checkNotEarly returns an error if c lacks a record within the minimum compaction lag, or a recent tombstone that is
// the last record of its key.
func (p profile) checkNotEarly(l *log, c contents, now world.Instant) error {
	superseded := make(map[int]bool)
	for _, r := range slices.Backward(l.records) {
		if r.isOlder(p.minLag+p.tombstoneRetention(), now) {
			break
		}
		isLatestTombstone := r.tombstone && !superseded[r.key]
		required := !r.isOlder(p.minLag, now) || isLatestTombstone
		if required && r.visibility().ackedAt != never && r.offset < c.end && !c.has(r) {
			return fmt.Errorf("offset %d was compacted within %s", r.offset, time.Duration(now-r.sentAt))
		}
		superseded[r.key] = true
	}
	return nil
}

// auditLeftover reports whether l has expired.
func (a *aging) auditLeftover(l leftover) (expired bool) {
	due := a.Now > l.used.ackedAt.Plus(l.limit+l.delay)
	a.awaitRemoval(stateCheckInterval, func() error {
		a.eventually("look up "+l.name, func() error {
			exists, err := l.exists()
			expired = !exists
			return err
		})
		if due && !expired {
			return fmt.Errorf("%s remains after %s, but its limit is %s",
				l.name, time.Duration(a.Now-l.used.ackedAt), l.limit)
		}
		return nil
	})

	if age := time.Duration(a.Now - l.used.sentAt); expired && age+time.Millisecond < l.limit {
		a.ReportViolation(world.NoDataLoss, "%s expired within %s, but its limit is %s", l.name, age, l.limit)
	}
	if expired {
		a.outcomes["expirations"]++
	}
	return expired
}

// checkRestorePoints returns an error unless a recent restore point exists and none exceeds backup.retention.ms.
func (a *aging) checkRestorePoints(now world.Instant) error {
	points, err := a.primary.listBackups()
	if err != nil {
		return err
	}

	minAge := time.Duration(now)
	for _, p := range points {
		age := time.Duration(now - world.FromUnixMilli(p.Time))
		if age > week+maxIdleTime {
			return fmt.Errorf("restore point %s remains after %s", p.ID, age)
		}
		minAge = min(minAge, age)
	}

	if minAge > maxIdleTime {
		return fmt.Errorf("no restore point was created for %s", minAge)
	}
	return nil
}
