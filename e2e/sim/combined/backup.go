package combined

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/objstore"
)

const (
	// backupBound is the time within which a healthy topic must be backed up.
	backupBound = 30 * time.Second
	// maxCutDuration bounds the time by which a point's contents precede its time.
	maxCutDuration    = 30 * time.Second
	maxRestoredTopics = 2
)

// backUp creates restore points until one contains a random topic, whatever happens to the others.
func (s *scenario) backUp() {
	if l := s.randomLog(isOriginal); l != nil {
		s.backUpTopic(l.topic)
	}
}

func (s *scenario) backUpTopic(t *topic) {
	for began := s.Now; !t.deleted; s.sleepUpTo(5 * time.Second) {
		startedAt := s.Now
		topics := s.liveTopics(isOriginal)
		report, err := s.primary.createBackup(s.OneIn(10))
		s.tracef("back up: point %s, omitted %v, %v", report.Point.ID, report.Omitted, err)
		if err == nil && s.recordBackup(report, topics, startedAt, t) {
			return
		}

		healthy := s.healthyFor()
		if t.replicas >= 3 {
			healthy = s.faults.absentFor(s.Now)
		}
		eligibleFor := min(healthy, time.Duration(startedAt-began), time.Duration(startedAt-t.trimmedAt))
		if eligibleFor > backupBound {
			s.ReportViolation(world.Converges, "the healthy topic %s was not backed up within %s: omitted %v, %v",
				t.name, backupBound, report.Omitted, err)
		}
	}
}

// recordBackup adds a point to the model, and reports whether it contains the wanted topic.
func (s *scenario) recordBackup(
	report backup.Report, topics []*topic, startedAt world.Instant, want *topic,
) (found bool) {
	s.outcomes["backups"]++
	for _, t := range topics {
		if !t.deleted && !omits(report, t.name) {
			t.backedUpAt = startedAt
			t.backupID = report.Point.ClusterID
			found = found || t == want
		}
	}
	return found
}

func omits(report backup.Report, topic string) bool {
	return slices.ContainsFunc(report.Omitted, func(o backup.Omission) bool { return o.Name == topic })
}

// damageBackup deletes an object that only backups use.
func (s *scenario) damageBackup() {
	objects := slices.DeleteFunc(s.Bucket.Objects(""), func(o objstore.Object) bool {
		return !strings.Contains(o.Key, "/backup/data/")
	})
	if len(objects) > 0 {
		key := pick(s, objects).Key
		s.damaged = true
		s.tracef("FAULT: lose object %s: %v", key, s.Bucket.Delete(background, key))
	}
}

// restore verifies a point and restores it: one topic into a running cluster, or all topics into a
// new cluster. The topic may have been deleted.
func (s *scenario) restore() {
	topics := slices.DeleteFunc(slices.Clone(s.topics), func(t *topic) bool { return t.backedUpAt == 0 })
	if len(topics) == 0 {
		return
	}

	t := pick(s, topics)
	selector := backup.Selector{ClusterID: t.backupID, Topic: t.name}
	switch s.RandIntN(6) {
	case 0:
		s.selectListedPoint()
	case 1:
		s.restoreCluster(t.backupID)
	case 2, 3:
		selector.Before = s.Now.Time().Add(-s.RandDuration(time.Minute))
		fallthrough
	default:
		s.restoreTopic(t, selector)
	}
}

// selectListedPoint verifies that the listed time of a point selects no earlier point.
func (s *scenario) selectListedPoint() {
	points, _ := s.primary.listBackups()
	if len(points) == 0 {
		return
	}

	want := pick(s, points)
	selector := backup.Selector{ClusterID: want.ClusterID, Before: time.UnixMilli(want.Time)}
	report, err := s.primary.verifyBackup(backup.VerifyRequest{Selector: selector, DryRun: true})

	points, _ = s.primary.listBackups()
	if err == nil && report.Point.Sequence < want.Sequence &&
		slices.Contains(points, want) {
		s.ReportViolation(world.VerifiedResults, "the time of point %s selects point %s", want.ID, report.Point.ID)
	}
}

// verify returns an error unless the selected point is intact.
func (s *scenario) verify(selector backup.Selector) (backup.Report, error) {
	report, err := s.primary.verifyBackup(backup.VerifyRequest{Selector: selector})
	if err == nil && len(report.Problems) > 0 {
		err = errors.New(strings.Join(report.Problems, "; "))
	}
	return report, err
}

// verifyLastCopy returns an intact point that contains t, or false if none needs to exist.
func (s *scenario) verifyLastCopy(t *topic, selector backup.Selector) (report backup.Report, ok bool) {
	s.eventually("verify the last backup of "+t.name, func() (err error) {
		report, err = s.verify(selector)
		ok = err == nil
		hasInjectedDamage := s.damaged && len(report.Problems) > 0
		if t.deleted || !selector.Before.IsZero() || hasInjectedDamage {
			return nil
		}
		return err
	})
	return report, ok
}

// expectationOf returns the expected contents of a point.
func (s *scenario) expectationOf(p backup.PointInfo) expectation {
	at := world.FromUnixMilli(p.Time)
	skew := world.Instant(s.primary.maxSkew)
	return expectation{
		completeAt: at - skew - world.Instant(maxCutDuration), cutoff: at + skew + world.Instant(time.Millisecond),
		abortsOpen: true,
	}
}

func (s *scenario) restoreTopic(t *topic, selector backup.Selector) {
	backedUpAt := t.backedUpAt
	verified, ok := s.verifyLastCopy(t, selector)
	if !ok {
		return
	}

	e := s.expectationOf(verified.Point)
	point := verified.Point
	if selector.Before.IsZero() && !t.deleted {
		e.completeAt = max(e.completeAt, backedUpAt)
	} else if !selector.Before.IsZero() && point.Time > selector.Before.UnixMilli() {
		s.ReportViolation(world.VerifiedResults, "the time %s selects the later point %s", selector.Before, point.ID)
	}

	into := pick(s, []*cluster{s.primary, s.standby})
	name := fmt.Sprint("restored", s.nextID())
	if s.hasRegistry() { // The standby's registry belongs to the mirror.
		into = s.primary
	}
	request := backup.RestoreRequest{Selector: backup.Selector{Point: point.ID, Topic: t.name}, NewName: name}
	request.Confirmed = true // The original's ACLs do not apply to the new name.

	stopConsumer := s.consumeDuringRestore(into, name, t)
	report, ok := s.restoreVerified(into, request)
	stopConsumer(ok)
	if !ok {
		s.eventually("delete a topic", func() error { return into.deleteTopic(name) })
		return
	}

	read := make(map[*log]contents)
	s.checkRestored(into, name, t, e, read, report)
	s.checkAtomicRestore(point, t.logs, read)
	s.outcomes["topic restores"]++

	if restored := s.liveTopics(isRestored); len(restored) >= maxRestoredTopics {
		s.deleteTopic(restored[0])
	}
	s.topics = append(s.topics, t.fork(into, name, read))
}

func isRestored(t *topic) bool { return !strings.HasPrefix(t.name, originalPrefix) }

// restoreVerified repeats a restore until it succeeds, or until the point has expired or is
// damaged.
func (s *scenario) restoreVerified(into *cluster, request backup.RestoreRequest) (report backup.Report, ok bool) {
	request.SkipExisting = true   // The response of a finished restore can be lost.
	request.AcceptDataLoss = true // The model accounts for retention, and detects any other loss.

	// Restores must overlap with node failures.
	request.AllowLaggingReplicas = true

	s.eventually("restore the verified point "+request.Point, func() (err error) {
		report, err = into.restoreBackup(request)
		s.tracef("restore %s as %q on %s: %v", request.Selector, request.NewName, into.Name, err)
		ok = err == nil
		if !ok {
			if _, unverified := s.verify(request.Selector); unverified != nil {
				return nil
			}
		}
		return err
	})
	return report, ok
}

func (s *scenario) restoreCluster(ownerID string) {
	verified, err := s.verify(backup.Selector{ClusterID: ownerID})
	if err != nil || verified.Point.Partial {
		return
	}

	into := s.addCluster(fmt.Sprint("new", s.nextID()), 1, s.standby.Settings)
	into.startAll()
	defer into.discard()
	s.await(func() bool { return into.serving(0) != nil })

	report, ok := s.restoreVerified(into, backup.RestoreRequest{Selector: backup.Selector{Point: verified.Point.ID}})
	if !ok {
		return
	}

	var logs []*log
	read := make(map[*log]contents)
	e := s.expectationOf(verified.Point)
	for _, t := range s.topics {
		inPoint := slices.ContainsFunc(verified.Topics, func(r backup.TopicReport) bool { return r.Name == t.name })
		if inPoint && isOriginal(t) {
			s.checkRestored(into, t.name, t, e, read, report)
			logs = append(logs, t.logs...)
			if t.secret {
				s.intrude(into, t)
			}
		}
	}

	s.checkAtomicRestore(verified.Point, logs, read)
	s.outcomes["cluster restores"]++
}

// checkRestored compares the records and offsets of a restored copy of t with the model.
func (s *scenario) checkRestored(
	on *cluster, name string, t *topic, e expectation, read map[*log]contents, report backup.Report,
) {
	s.readTopic(on, name, t, read)
	for _, l := range t.logs {
		err := l.check(read[l].withoutTrailingMarkers(), e, s.latestClock())
		if !report.Point.Partial { // Otherwise, the point can lack the offsets.
			err = errors.Join(err, s.checkOffsets(on, name, l, read[l], e))
		}
		if err != nil {
			s.ReportViolation(world.VerifiedResults, "%s, restored from %s as %s on %s: %v",
				l, report.Point.ID, name, on.Name, err)
		}
		s.checkRestoredSchemas(on, name, read[l], e, report)
	}
}

func (s *scenario) checkAtomicRestore(p backup.PointInfo, logs []*log, read map[*log]contents) {
	if err := checkAtomic(read, logs, s.latestClock()); err != nil {
		s.ReportViolation(world.AtomicTransactions, "restored from %s: %v", p.ID, err)
	}
}

// checkOffsets returns an error if a group would skip or repeat records in a copy of l.
func (s *scenario) checkOffsets(on *cluster, name string, l *log, c contents, e expectation) error {
	for _, g := range l.groups() {
		offset := s.readOffset(on, g, source.Key{Topic: name, Index: l.Index})
		lowest, highest := l.offsetRange(g, e)
		repeatsRecords := offset < min(lowest, c.end)
		skipsRecords := offset > max(min(highest, c.end), c.start)
		if repeatsRecords || skipsRecords {
			return fmt.Errorf("%s resumes at %d, but its offset was between %d and %d, and the log has [%d, %d)",
				g.name, offset, lowest, highest, c.start, c.end)
		}
	}
	return nil
}

func (s *scenario) readOffset(on *cluster, g *group, k source.Key) (offset int64) {
	s.eventually("read a group offset", func() (err error) {
		offset, err = on.committed(g, k)
		return err
	})
	return offset
}

// consumeDuringRestore starts a consumer that requests its offset as soon as the restored topic
// exists. After a successful restore, stop verifies that it received the restored offset.
func (s *scenario) consumeDuringRestore(on *cluster, name string, t *topic) (stop func(restored bool)) {
	l := pick(s, t.logs)
	if len(l.commits) == 0 {
		return func(bool) {}
	}

	g := pick(s, l.commits).group
	k := source.Key{Topic: name, Index: l.Index}
	var stopped, started bool
	var first int64

	s.spawn(func() {
		for began := s.Now; !stopped && !started; s.sleepUpTo(20*time.Millisecond + time.Duration(s.Now-began)/10) {
			if layout, _ := source.ReadLayout(background, on, []string{name}); len(layout.Topics[name].Partitions) > 0 {
				offset, err := on.committed(g, k)
				first = offset
				started = err == nil
			}
		}
	})

	return func(restored bool) {
		stopped = true
		if !restored || !started || g.share {
			return
		}
		if final := s.readOffset(on, g, k); first != final && !g.deleted {
			s.ReportViolation(world.VerifiedResults, "%s got offset %d during the restore of %s, and %d after it",
				g.name, first, k, final)
		}
	}
}

// finishBackups verifies that every topic can be backed up and that its backup is intact.
func (s *scenario) finishBackups() {
	for _, t := range s.liveTopics(isOriginal) {
		s.eventually("create an intact backup of "+t.name, func() error {
			if t.backedUpAt > 0 {
				if _, err := s.verify(backup.Selector{ClusterID: t.backupID, Topic: t.name}); err == nil {
					return nil
				}
			}
			s.backUpTopic(t) // The verification has requested the repair of any damage.
			_, err := s.verify(backup.Selector{ClusterID: t.backupID, Topic: t.name})
			return err
		})
	}
	s.restore()
}
