package manager

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/backup"
)

const (
	// One backup makes up to maxAttempts cuts. The delay starts at attemptBackoff and doubles.
	maxAttempts    = 4
	attemptBackoff = 500 * time.Millisecond
	// minFailureBackoff is the delay after a failed backup. It doubles up to backup.interval.ms.
	minFailureBackoff = 15 * time.Second
	// maxExpireInterval is the usual interval between expiration passes, each of which lists all
	// backup objects.
	maxExpireInterval = time.Hour
)

// scheduler is the state of the metadata leader's backups.
type scheduler struct {
	running    actors.Semaphore // held during a backup; guards writer and lastExpire
	writer     *backup.Writer
	lastExpire time.Time
	progress   backup.Tracker

	mu              sync.Mutex
	state           schedulerState
	created, failed int64
}

// schedulerState is reset when the node stops scheduling backups.
type schedulerState struct {
	activeSince          time.Time
	latest               backup.PointInfo
	latestTime           time.Time // on this node's clock; zero if no point is known
	lastFailure          time.Time
	backoff              time.Duration // zero unless the last backup failed
	createErr, expireErr error
}

func (s *scheduler) update(f func(*schedulerState)) schedulerState {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.state)
	return s.state
}

func (s schedulerState) isDue(now time.Time, interval time.Duration) bool {
	if s.backoff > 0 {
		return now.Sub(s.lastFailure) >= min(s.backoff, interval)
	}
	return s.latestTime.IsZero() || now.Sub(s.latestTime) >= interval
}

// Stats contains a node's backup metrics. Status is zero unless the node is the metadata leader.
type Stats struct {
	backup.Status
	Created, Failed              int64
	UploadedBytes, RestoredBytes int64
}

// Stats returns the node's backup metrics.
func (m *Manager) Stats() Stats {
	s := &m.scheduler
	s.mu.Lock()
	defer s.mu.Unlock()
	out := Stats{
		Created: s.created, Failed: s.failed,
		UploadedBytes: m.uploadedBytes.Load(), RestoredBytes: m.restoredBytes.Load(),
	}
	if !m.node.IsMetaLeader() {
		return out
	}
	now := m.node.Now()
	out.Status = backup.Status{
		Enabled: m.enabled(), IntervalMS: m.interval().Milliseconds(), Latest: s.state.latest,
		AgeMS: now.Sub(cmp.Or(s.state.latestTime, s.state.activeSince, now)).Milliseconds(), Progress: s.progress.Get(),
	}
	if err := cmp.Or(s.state.createErr, s.state.expireErr); err != nil {
		out.Error = err.Error()
	}
	return out
}

func (m *Manager) enabled() bool { return m.node.Setting("backup.enable").Bool() }

func (m *Manager) interval() time.Duration {
	return time.Duration(m.node.Setting("backup.interval.ms").Int()) * time.Millisecond
}

func (m *Manager) topicFilter() func(topic string) bool {
	include, exclude := m.node.Setting("backup.topics").List(), m.node.Setting("backup.topics.exclude").List()
	return func(topic string) bool {
		matches := func(pattern string) bool {
			ok, _ := path.Match(pattern, topic) // The settings reject malformed patterns.
			return ok
		}
		return slices.ContainsFunc(include, matches) && !slices.ContainsFunc(exclude, matches)
	}
}

// Run creates restore points while backups are enabled and this node is the metadata leader. It
// returns when the node stops.
func (m *Manager) Run() {
	n := m.node
	// Avoid the ticks of log compaction, which skips the partitions of a running backup.
	origin := n.StartTime.Add(-time.Second / 2)
	for n.WaitUntil(n.Context, &n.ImageChanged, m.enabled) == nil &&
		n.Wait(actors.UntilDue(n.Now(), origin, time.Second), n.Stopping) < 0 {
		if n.IsMetaLeader() && m.enabled() && n.Image().ClusterID != "" {
			m.runIfDue()
		}
		if !n.IsMetaLeader() || !m.enabled() {
			m.scheduler.update(func(s *schedulerState) { *s = schedulerState{} })
		}
	}
}

func (m *Manager) runIfDue() {
	now := m.node.Now()
	state := m.scheduler.update(func(s *schedulerState) { s.activeSince = cmp.Or(s.activeSince, now) })
	if state.latestTime.IsZero() && state.isDue(now, m.interval()) && m.checkSupported() == nil {
		// Continue the previous leader's schedule. If the bucket is unavailable, the backup reports
		// the error.
		p, err := m.repository().Latest(m.node.Context, m.node.Image().BucketOwnerID())
		if err == nil && p.ID != "" {
			state = m.scheduler.update(func(s *schedulerState) { s.setLatest(p, m.node.Now()) })
		}
	}
	if state.isDue(now, m.interval()) {
		_, _ = m.runBackup(m.node.Context, false) // The error is logged and reported by Stats.
	}
}

func (s *schedulerState) setLatest(p backup.PointInfo, now time.Time) {
	s.latest, s.latestTime = p, now.Add(-max(now.Sub(time.UnixMilli(p.Time)), 0))
}

func (m *Manager) handleCreate(ctx context.Context, req backup.CreateRequest) (backup.PointInfo, error) {
	release, err := m.admitOperation(ctx)
	if err != nil {
		return backup.PointInfo{}, err
	}
	defer release()
	p, err := m.runBackup(ctx, req.Full)
	if err != nil && (m.node.Stopped() || !m.node.IsMetaLeader()) {
		err = fmt.Errorf("node %d is no longer the metadata leader: %w; repeat the command", m.node.ID, err)
	}
	return p, err
}

// runBackup waits for any running backup, creates a restore point and expires old points.
func (m *Manager) runBackup(ctx context.Context, full bool) (backup.PointInfo, error) {
	s := &m.scheduler
	if m.node.Wait(actors.Forever, s.running, ctx.Done()) != 0 {
		return backup.PointInfo{}, ctx.Err()
	}
	defer s.running.Release()
	defer s.progress.Set(backup.Progress{})
	start := m.node.Now()
	p, err := m.createPoint(ctx, full)
	if err != nil && (m.node.Stopped() || !m.node.IsMetaLeader()) {
		s.writer = nil
		return p, err // The next leader continues.
	}
	now := m.node.Now()
	s.update(func(state *schedulerState) {
		if state.createErr = err; err != nil {
			state.lastFailure, state.backoff = now, min(max(2*state.backoff, minFailureBackoff), m.interval())
			s.failed++
			return
		}
		state.setLatest(p, now)
		state.backoff = 0
		s.created++
	})
	if err != nil {
		m.node.Log.Warn("failed to create a restore point", "event", "backup.failed", "error", err)
		return p, err
	}
	m.node.Log.Info("restore point created", "point", p.ID, "bytes", s.progress.Get().Bytes, "elapsed", now.Sub(start))
	for _, warning := range backup.PlanCreate(m.node.Image(), m.topicFilter()).Warnings {
		m.node.Log.Warn("the restore point may not contain the intended topics", "point", p.ID, "reason", warning)
	}
	if err = m.expireIfDue(ctx); err != nil {
		m.node.Log.Warn("failed to delete expired backup objects; will retry", "error", err)
		err = fmt.Errorf("delete expired backup objects: %w", err)
	}
	s.update(func(state *schedulerState) { state.expireErr = err })
	return p, nil
}

func (m *Manager) createPoint(ctx context.Context, full bool) (backup.PointInfo, error) {
	if err := m.checkSupported(); err != nil {
		return backup.PointInfo{}, err
	}
	s := &m.scheduler
	s.progress.Set(backup.Progress{Phase: "confirming the ownership of the objects"})
	if _, err := m.options.Owner.Acquire(ctx); err != nil {
		return backup.PointInfo{}, err
	}
	if s.writer == nil {
		s.writer = &backup.Writer{
			Repository: m.repository(), Runtime: m.node, Source: source{m}, Local: m.node.Config,
		}
	}
	if full {
		s.writer.StartFull()
	}
	for attempt := 1; ; attempt++ {
		p, err := s.writer.Create(ctx, m.topicFilter(), &s.progress)
		if err == nil || attempt == maxAttempts || backup.IsDataLoss(err) || !m.node.IsMetaLeader() ||
			m.node.Wait(attemptBackoff<<(attempt-1), ctx.Done()) == 0 {
			return p, err
		}
		m.node.Log.Info("retrying backup with a new cut", "attempt", attempt, "error", err)
	}
}

func (m *Manager) expireIfDue(ctx context.Context) error {
	s := &m.scheduler
	image, err := source{m}.CurrentImage()
	if err != nil {
		return err
	}
	now, retention := m.node.Now(), m.node.Config.Setting(image, "backup.retention.ms").Int()
	clusterTime, known := m.options.Clock.At(now.UnixMilli())
	if !known || retention < 0 ||
		now.Sub(s.lastExpire).Milliseconds() < min(retention, maxExpireInterval.Milliseconds()) {
		return nil
	}
	s.progress.Set(backup.Progress{Phase: "deleting expired objects"})
	expired, err := s.writer.Expire(ctx, image, min(now.UnixMilli(), clusterTime)-retention)
	if expired > 0 {
		m.node.Log.Info("expired restore points deleted", "points", expired)
	}
	if err == nil {
		s.lastExpire = now
	}
	return err
}
