package mirror

import (
	"cmp"
	"context"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/stall"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The interval between attempts to complete a promotion grows by promotionStep.
const (
	promotionStep        = 50 * time.Millisecond
	maxPromotionInterval = time.Second
)

// worker is the actor that executes one version of a mirror on one node. It performs no I/O: each
// operation runs as a node task and sends its result to the mailbox.
type worker struct {
	*run
	// syncer and the barriers are nil unless the mirror is running, because the worker may contact
	// the source in no other state.
	syncer  *syncer
	acls    *aclBarrier
	schemas *schemaBarrier

	tasks    []*task // sorted by partition
	fetchers map[fetcherKey]*fetcher
	turns    fetchTurns
	resumeAt time.Time // enforces the bandwidth limit

	layout     layoutMsg
	refreshing bool

	// The following fields schedule the passes and releases of the metadata leader.
	inPass            bool
	nextPassAt        time.Time
	promoting         bool // some topics await their release
	inRelease         bool
	nextReleaseAt     time.Time
	promotionInterval time.Duration

	wakeAt time.Time // earliest deadline found in the current batch, or zero
	timer  actors.Timer
}

// Actor messages.
type (
	// leadershipMsg reports that the mirror's partitions or their leaders may have changed.
	leadershipMsg struct{}
	// tickMsg reports that a deadline has passed.
	tickMsg struct{}
	// layoutMsg is the result of a request for the source's layout.
	layoutMsg struct {
		source.Layout
		err error
		at  time.Time // start of the request
	}
	// committedMsg is the result of an import request without batches.
	committedMsg struct {
		task *task
		err  error
	}
	// roundMsg ends a fetcher's round, which has recorded its results in the tasks.
	roundMsg struct {
		fetcher *fetcher
		tasks   []*task
	}
	// passMsg ends a pass of the metadata leader.
	passMsg struct{ status *SyncStatus }
	// releaseMsg ends an attempt to make promoting topics writable.
	releaseMsg struct{}
)

// spawnWorker starts the actor, which stops when the run's context ends.
func (r *run) spawnWorker(name string) (err error) {
	w := &worker{run: r, fetchers: make(map[fetcherKey]*fetcher)}
	if r.mirror.State == metadata.MirrorRunning {
		if w.syncer, err = r.newSyncer(r.mirror); err != nil {
			return err
		}
		w.acls = &aclBarrier{syncer: w.syncer, running: actors.NewSemaphore()}
		w.schemas = &schemaBarrier{run: r, client: w.syncer.client, selector: w.syncer.selector}
	}

	if r.address, err = r.options.Host.Spawn(name, w); err != nil {
		r.cancel()
	}
	if !r.node.StartTask(w.closeWhenCanceled) {
		w.closeWhenCanceled() // The node is stopping.
	}
	return err
}

// closeWhenCanceled stops the actor and then closes its connections, which can block.
func (w *worker) closeWhenCanceled() {
	w.node.Wait(actors.Forever, w.ctx.Done())
	if w.address != nil {
		actors.AwaitAll(w.node, w.address.Stop)
	}

	if w.syncer != nil {
		w.syncer.client.Close()
	}
	for _, f := range w.fetchers {
		f.client.Close()
	}
}

// HandleBatch implements actors.Actor.
func (w *worker) HandleBatch(messages []any) {
	if w.ctx.Err() != nil { // Errors caused by the cancellation are not reported.
		return
	}

	leadershipChanged := false
	for _, m := range messages {
		switch m := m.(type) {
		case leadershipMsg:
			leadershipChanged = true
		case layoutMsg:
			w.layout = m
			w.refreshing = false
		case committedMsg:
			w.finishTask(m.task, m.err)
		case roundMsg:
			w.finishRound(m)
		case passMsg:
			w.finishPass(m.status)
		case releaseMsg:
			w.promotionInterval = min(w.promotionInterval+promotionStep, maxPromotionInterval)
			w.inRelease = false
			w.nextReleaseAt = w.node.Now().Add(w.promotionInterval)
		}
	}

	if leadershipChanged {
		w.updateTasks()
	}
	w.dispatch(w.node.Now())
}

// Stopped implements actors.Actor.
func (w *worker) Stopped() { w.stopTimer() }

func (w *worker) stopTimer() {
	if w.timer != nil {
		w.timer.Stop()
	}
}

// dispatch starts all operations that are due, and sets the timer for the earliest remaining one.
func (w *worker) dispatch(now time.Time) {
	w.wakeAt = time.Time{}
	w.dispatchPass(now)
	w.dispatchRelease(now)

	if w.promoting || w.mirror.State != metadata.MirrorRunning {
		w.dispatchTransitions(now)
	}
	if w.mirror.State == metadata.MirrorRunning && w.dueOrWake(now, w.resumeAt) {
		w.dispatchCopies(now)
	}
	w.closeIdleFetchers(now)

	w.stopTimer()
	if !w.wakeAt.IsZero() {
		w.timer = w.node.After(w.wakeAt.Sub(now), func() { w.address.Send(tickMsg{}) })
	}
}

// dueOrWake reports whether a deadline has been reached. Otherwise, it requests a tick for it.
func (w *worker) dueOrWake(now, deadline time.Time) bool {
	if !now.Before(deadline) {
		return true
	}
	w.requestTick(deadline)
	return false
}

func (w *worker) requestTick(at time.Time) {
	if w.wakeAt.IsZero() || at.Before(w.wakeAt) {
		w.wakeAt = at
	}
}

// startOperation runs operation as a node task, and sends its result to the mailbox. timeout limits
// the time without progress.
func (w *worker) startOperation(timeout time.Duration, operation func(context.Context) any) {
	w.node.StartTask(func() {
		ctx, cancel := stall.Timeout(w.ctx, w.node, timeout)
		defer cancel()
		w.address.Send(operation(ctx))
	})
}

// dispatchRelease attempts to complete promotions on the metadata leader. It is independent of the
// passes, which an unreachable source delays.
func (w *worker) dispatchRelease(now time.Time) {
	if !w.promoting || w.inRelease || !w.node.IsMetaLeader() || !w.dueOrWake(now, w.nextReleaseAt) {
		return
	}
	w.inRelease = true
	w.startOperation(source.RequestTimeout, func(ctx context.Context) any {
		w.releaseTopics(ctx)
		return releaseMsg{}
	})
}

// dispatchPass synchronizes the metadata of a running mirror on the metadata leader.
func (w *worker) dispatchPass(now time.Time) {
	if w.inPass || w.mirror.State != metadata.MirrorRunning || !w.node.IsMetaLeader() {
		return
	}
	if !w.dueOrWake(now, w.nextPassAt) {
		return
	}

	w.inPass = true
	w.startOperation(syncTimeout, func(ctx context.Context) any {
		return passMsg{status: new(w.syncer.syncOnce(ctx))}
	})
}

func (w *worker) finishPass(status *SyncStatus) {
	w.inPass = false
	interval := cmp.Or(time.Duration(w.mirror.Options.SyncIntervalMS)*time.Millisecond, DefaultSyncInterval)
	w.nextPassAt = w.node.Now().Add(interval)

	old := w.observed.lastSync.Swap(status)
	if len(status.Problems) > 0 && (old == nil || len(old.Problems) == 0) {
		w.node.Log.Warn("failed to synchronize mirror metadata", "mirror", w.mirror.Name, "error", status.Problems[0])
	}
}
