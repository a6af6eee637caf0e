package mirror

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

const (
	// fetchersPerBroker lets one fetch proceed while the result of another is being committed.
	fetchersPerBroker = 2
	maxFetchers       = 256
	layoutMaxAge      = 10 * time.Second
	minBackoff        = 100 * time.Millisecond
	maxBackoff        = 5 * time.Second
	// deletionGrace is the time for which a topic without an ID must be missing before it is
	// considered deleted.
	deletionGrace = 10 * time.Second
)

// worker is the actor that copies one mirror's locally led partitions. Only its goroutine accesses
// its fields. It performs no I/O: operations run concurrently and send their completion to the
// mailbox.
type worker struct {
	*run
	client     source.Remote
	acls       *aclBarrier
	mailbox    chan func()
	operations sync.WaitGroup

	tasks    []*task // sorted by partition
	fetchers map[fetcherKey]*fetcher

	layout     source.Layout
	layoutErr  error
	layoutAt   time.Time // start of the request that returned layout
	refreshing bool
	resumeAt   time.Time // enforces the bandwidth limit
}

// task copies one partition during one local leader epoch.
type task struct {
	group storage.RaftGroupID
	epoch int32
	busy  bool // an operation owns all of the following fields

	localPartition
	progress
	leader    source.Partition
	validated bool  // the local log is a prefix of leader's log
	startAt   int64 // fetch offset while the local log has no position
	// The source's ACLs were checked at approvedAt for the records below approvedEnd.
	approvedEnd int64
	approvedAt  time.Time
	// notBefore delays the task until a layout has been requested after this time.
	notBefore    time.Time
	backoff      time.Duration
	missingSince time.Time
}

func (r *run) runWorker(ctx context.Context) {
	s, err := r.newSyncer(r.mirror)
	if err != nil {
		r.node.Log.Error("invalid mirror source settings", "mirror", r.mirror.Name, "error", err)
		return
	}
	w := &worker{
		run: r, client: s.client, acls: &aclBarrier{syncer: s, running: actors.NewSemaphore()},
		mailbox: make(chan func()), fetchers: make(map[fetcherKey]*fetcher),
	}
	defer w.close()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for w.updateTasks(); ctx.Err() == nil; {
		var throttled <-chan time.Time
		if delay := time.Until(w.resumeAt); delay > 0 {
			throttled = time.After(delay)
		} else {
			w.dispatch(ctx)
		}
		select {
		case <-ctx.Done():
		case <-throttled:
		case <-ticker.C:
			w.updateTasks()
		case complete := <-w.mailbox:
			complete()
		}
	}
}

func (w *worker) close() {
	w.client.Close()
	for _, f := range w.fetchers {
		f.client.Close()
	}
	w.operations.Wait()
}

// spawn runs operation concurrently and lends it tasks. Afterwards, it calls complete on the
// worker's goroutine.
func (w *worker) spawn(ctx context.Context, tasks []*task, operation func() error, complete func(error)) {
	for _, t := range tasks {
		t.busy = true
	}
	w.operations.Go(func() {
		err := operation()
		finish := func() {
			for _, t := range tasks {
				if t.busy = false; err != nil {
					t.fail(err)
				}
				w.publish(t)
			}
			complete(err)
		}
		if ctx.Err() == nil { // Errors caused by cancellation are not reported.
			select {
			case w.mailbox <- finish:
			case <-ctx.Done():
			}
		}
	})
}

// updateTasks matches the tasks to the partitions that this node leads, and closes unused fetchers.
func (w *worker) updateTasks() {
	previous := make(map[storage.RaftGroupID]*task, len(w.tasks))
	for _, t := range w.tasks {
		previous[t.group] = t
	}
	w.tasks = nil
	for _, l := range w.ledPartitions(w.topics()) {
		t := previous[l.ref.RaftGroup]
		if t == nil || t.epoch != l.view.Epoch {
			t = &task{
				group: l.ref.RaftGroup, epoch: l.view.Epoch, notBefore: time.Now(),
				progress: w.observed.progressOf(w.mirror, l),
			}
		}
		if !t.busy {
			t.localPartition = l
		}
		delete(previous, t.group)
		w.tasks = append(w.tasks, t)
	}
	for group := range previous {
		w.observed.partitions.Delete(group)
	}
	for key, f := range w.fetchers {
		if !f.busy && time.Since(f.usedAt) > layoutMaxAge {
			delete(w.fetchers, key)
			w.operations.Go(f.client.Close)
		}
	}
}

// dispatch starts the next operation of each idle task.
func (w *worker) dispatch(ctx context.Context) {
	now := time.Now()
	stale := len(w.tasks) > 0 && now.Sub(w.layoutAt) > layoutMaxAge
	ready := make(map[fetcherKey][]*task)
	for _, t := range w.tasks {
		if t.busy || now.Before(t.notBefore) {
			continue
		}
		switch t.view = t.ref.View(); {
		case t.view.Epoch != t.epoch: // updateTasks replaces the task.
		case t.view.Import.Session != w.mirror.ID:
			w.spawnFor(ctx, t, func() error { return w.commit(ctx, t.localPartition, partition.ImportRequest{}) })
		case t.permanentFault(w.mirror) != nil:
			t.fail(t.permanentFault(w.mirror))
			w.publish(t)
		case w.layoutAt.Before(t.notBefore):
			stale = true
		case w.route(ctx, t):
			key := fetcherKey{t.leader.Address, int(t.group % fetchersPerBroker)}
			ready[key] = append(ready[key], t)
		}
	}
	for key, tasks := range ready {
		w.startFetch(ctx, key, tasks)
	}
	if stale && !w.refreshing && now.Sub(w.layoutAt) >= minBackoff {
		w.refreshLayout(ctx)
	}
}

func (w *worker) spawnFor(ctx context.Context, t *task, operation func() error) {
	w.spawn(ctx, []*task{t}, operation, func(error) {})
}

// route sets the task's source leader and reports whether the task can fetch.
func (w *worker) route(ctx context.Context, t *task) bool {
	err := w.layoutErr
	if err == nil {
		err = checkTopic(t.topic, w.layout)
	}
	switch {
	case err != errDeleted || t.topic.Mirror.SourceID != metadata.TopicID{}:
		t.missingSince = time.Time{}
	case t.missingSince.IsZero():
		t.missingSince = w.layoutAt
	case w.layoutAt.Sub(t.missingSince) > deletionGrace:
		w.spawnFor(ctx, t, func() error { return w.commit(ctx, t.localPartition, t.faultRequest(faultDeleted, 0)) })
		return false
	}
	var leader source.Partition
	if err == nil {
		leader, err = w.layout.Locate(t.key)
	}
	if err != nil {
		t.fail(err)
		w.publish(t)
		return false
	}
	t.leader, t.validated = leader, t.validated && leader == t.leader
	return true
}

func (w *worker) refreshLayout(ctx context.Context) {
	names, started := []string{}, time.Now()
	for _, t := range w.topics() {
		names = append(names, t.Name)
	}
	var layout source.Layout
	w.refreshing = true
	w.spawn(ctx, nil, func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, source.RequestTimeout)
		defer cancel()
		if layout, err = w.client.Layout(ctx, names); err != nil {
			return err
		}
		return checkCluster(w.mirror, layout)
	}, func(err error) { w.layout, w.layoutErr, w.layoutAt, w.refreshing = layout, err, started, false })
}

// startFetch starts a round for tasks unless their fetcher is busy.
func (w *worker) startFetch(ctx context.Context, key fetcherKey, tasks []*task) {
	f, err := w.fetcherFor(key)
	if err != nil {
		for _, t := range tasks {
			t.fail(err)
			w.publish(t)
		}
		return
	}
	if f.busy {
		return
	}
	f.busy, f.usedAt = true, time.Now()
	// Partitions that received data go last, so that every partition eventually fits in a response.
	slices.SortStableFunc(tasks, func(a, b *task) int { return a.receivedAt.Compare(b.receivedAt) })
	w.spawn(ctx, tasks, func() error { return f.copyOnce(ctx, tasks) }, func(error) {
		f.busy = false
		if rate := w.mirror.Options.BytesPerSecond; rate > 0 {
			if w.resumeAt.Before(f.usedAt) {
				w.resumeAt = f.usedAt
			}
			w.resumeAt = w.resumeAt.Add(time.Duration(f.lastBytes) * time.Second / time.Duration(rate))
		}
	})
}

func (w *worker) fetcherFor(key fetcherKey) (*fetcher, error) {
	if f := w.fetchers[key]; f != nil {
		return f, nil
	}
	if len(w.fetchers) >= maxFetchers {
		return nil, stopf("the topics are on more than %d source brokers: divide them among several mirrors",
			maxFetchers/fetchersPerBroker)
	}
	f := &fetcher{run: w.run, acls: w.acls}
	client, err := w.dial(source.DialOptions{Source: w.mirror.Source, Leader: key.address, AdmitFetch: f.reserveMemory})
	if err != nil {
		return nil, err
	}
	f.client = client
	w.fetchers[key] = f
	return f, nil
}

// publish makes the task's progress visible to status requests, and logs a new reason for stopping.
func (w *worker) publish(t *task) {
	old, _ := w.observed.partitions.Swap(t.group, t.progress)
	before, _ := old.(progress)
	if stop, ok := errors.AsType[stopError](t.err); ok && !errors.Is(before.err, stop) {
		w.node.Log.Warn("mirror partition stopped", "event", "mirror.stopped", "mirror", w.mirror.Name,
			"topic", t.key.Topic, "partition", t.key.Index, "error", t.err)
	}
}

// fail records an error. The task continues after a backoff, with a new layout and a new check for
// truncation.
func (t *task) fail(err error) {
	t.backoff = min(max(2*t.backoff, minBackoff), maxBackoff)
	t.err, t.validated, t.approvedEnd, t.notBefore = withRemedy(err), false, 0, time.Now().Add(t.backoff)
}
