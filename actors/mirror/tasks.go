package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/backoff"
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

// task copies one partition during one local leader epoch.
//
// A task has no lock. The worker sets busy and lends the task to one operation, which updates it on
// another goroutine and returns it in its result message. Meanwhile, the worker may use only the
// fields up to busy. Status requests never read a task: finishTask publishes a copy of its
// progress.
type task struct {
	group storage.RaftGroupID
	name  string // of the topic
	epoch int32
	busy  bool // an operation owns all of the following fields

	localPartition
	progress
	leader     source.Partition
	validated  bool  // the local log is a prefix of leader's log
	startAt    int64 // fetch offset while the local log has no position
	located    bool  // startAt reflects the mirror's start time
	caughtUp   bool  // the latest round copied the whole source log
	batchBytes int   // size of the largest batch in the latest fetch that returned any
	// tombstoneMS is the source's delete.retention.ms as of tombstoneAt.
	tombstoneMS int64
	tombstoneAt time.Time
	verifier    *verifier // nil unless a comparison with the source is in progress
	// The source's ACLs were checked at approvedAt for the records below approvedEnd.
	approvedEnd int64
	approvedAt  time.Time
	schemas     schemaApproval
	// notBefore delays the task until a layout has been requested after this time.
	notBefore    time.Time
	failed       bool // the current operation failed, so the task must back off
	retries      int
	missingSince time.Time
}

// refreshTopic updates the task's topic, unless it was deleted.
func (t *task) refreshTopic(image *metadata.Image) { t.topic = cmp.Or(image.ByID[t.topic.ID], t.topic) }

// updateTasks matches the tasks to the partitions that this node leads.
func (w *worker) updateTasks() {
	previous := make(map[storage.RaftGroupID]*task, len(w.tasks))
	for _, t := range w.tasks {
		previous[t.group] = t
	}

	topics := w.topics()
	w.promoting = w.mirror.State == metadata.MirrorPromoting ||
		slices.ContainsFunc(topics, func(t *metadata.Topic) bool { return w.mirror.IsCutOver(t.Name) })

	w.tasks = nil
	for _, l := range w.ledPartitions(topics) {
		t := previous[l.ref.RaftGroup]
		if t == nil || t.epoch != l.view.Epoch {
			t = &task{
				group: l.ref.RaftGroup, name: l.key.Topic, epoch: l.view.Epoch, notBefore: w.node.Now(),
				progress: w.observed.progressOf(w.mirror, l),
			}
		}
		if !t.busy {
			t.localPartition = l
		}
		delete(previous, t.group)
		w.tasks = append(w.tasks, t)
	}

	for group, t := range previous {
		if !w.mirror.IsCutOver(t.name) { // The cutover report needs the last known source offset.
			w.observed.partitions.Delete(group)
		}
	}
}

// tryPrepare reports whether a task can start an operation, and updates its topic and view. If
// the task has lost its leadership, the next leadershipMsg replaces it.
func (w *worker) tryPrepare(t *task, now time.Time) bool {
	if t.busy || !w.dueOrWake(now, t.notBefore) {
		return false
	}

	t.refreshTopic(w.node.Image())
	t.view = t.ref.View()
	return t.topic.Mirror.Active() && t.view.Role == replica.Leader && t.view.Epoch == t.epoch
}

// dispatchTransitions begins the import session of each partition that is not being copied and,
// during its promotion, ends it.
func (w *worker) dispatchTransitions(now time.Time) {
	for _, t := range w.tasks {
		promote := w.mirror.IsCutOver(t.name)
		if !promote && w.mirror.State == metadata.MirrorRunning {
			continue
		}
		if !w.tryPrepare(t, now) {
			continue
		}

		mustBegin := t.view.Import.Session < w.mirror.ID
		mustEnd := promote && t.view.Import.ReadOnly()
		if mustBegin || mustEnd {
			w.startCommit(t, partition.ImportRequest{Promote: promote})
		}
	}
}

// dispatchCopies starts the next operation of each idle task of a running mirror.
func (w *worker) dispatchCopies(now time.Time) {
	stale := len(w.tasks) > 0 && w.dueOrWake(now, w.layout.at.Add(layoutMaxAge))
	ready := make(map[fetcherKey][]*task)
	for _, t := range w.tasks {
		switch {
		case w.mirror.IsCutOver(t.name) || !w.tryPrepare(t, now):
			// dispatchTransitions handles promotions, and a later message retries the other tasks.
		case t.view.Import.Session != w.mirror.ID:
			w.startCommit(t, partition.ImportRequest{})
		case t.permanentFault(w.mirror) != nil:
			w.finishTask(t, t.permanentFault(w.mirror))
		case w.layout.at.Before(t.notBefore):
			// The task is new or has failed since the layout was requested, so the layout may lack
			// its topic or name an outdated source leader.
			stale = true
		case w.tryRoute(t):
			key := fetcherKey{address: t.leader.Address, slot: int(t.group % fetchersPerBroker)}
			if t.name == metadata.Schemas { // The rounds of the other fetchers wait for this topic.
				key.slot = fetchersPerBroker
			}
			ready[key] = append(ready[key], t)
		}
	}

	for _, r := range w.turns.admit(w.readyRounds(ready, now)) {
		w.startRound(r.fetcher, r.tasks)
	}
	if stale && !w.refreshing && w.dueOrWake(now, w.layout.at.Add(layoutInterval(len(w.layout.Topics)))) {
		w.refreshLayout(now)
	}
}

// layoutInterval returns the minimum time between two requests for the layout. Each new or failed
// task needs one, and each describes all topics, so a large mirror sends fewer.
func layoutInterval(topics int) time.Duration {
	const perTopic, longest = 500 * time.Microsecond, 2 * time.Second
	return min(max(time.Duration(topics)*perTopic, minBackoff), longest)
}

// startCommit lends a task to an operation that commits a request without batches.
func (w *worker) startCommit(t *task, request partition.ImportRequest) {
	t.busy = true
	w.startOperation(source.RequestTimeout, func(ctx context.Context) any {
		return committedMsg{task: t, err: w.commit(ctx, t.localPartition, request)}
	})
}

// finishTask makes a task idle, records err unless it is nil, and publishes the task's progress for
// status requests. It logs a new reason for stopping.
func (w *worker) finishTask(t *task, err error) {
	t.busy = false
	if err != nil {
		t.fail(err)
	}

	if t.failed {
		t.failed = false
		t.notBefore = w.node.Now().Add(backoff.Delay(t.retries, minBackoff, maxBackoff))
		t.retries++
		w.requestTick(t.notBefore)
	}

	old, _ := w.observed.partitions.Swap(t.group, t.progress)
	before, _ := old.(progress)
	if stop, ok := errors.AsType[stopError](t.err); ok && !errors.Is(before.err, stop) {
		w.node.Log.Warn("mirror partition stopped", "event", "mirror.stopped", "mirror", w.mirror.Name,
			"topic", t.key.Topic, "partition", t.key.Index, "error", t.err)
	}
}

// fail records an error. The task continues after a backoff, with a new layout and new checks for
// truncation and ACLs.
func (t *task) fail(err error) {
	t.err = withRemedy(err)
	t.failed = true
	t.validated = false
	t.approvedEnd = 0
}

// tryRoute sets the task's source leader and reports whether the task can fetch.
func (w *worker) tryRoute(t *task) bool {
	err := w.layout.err
	if err == nil {
		err = checkTopic(t.topic, w.layout.Layout)
	}

	// Without a topic ID, a recreated topic is indistinguishable from the original, so the
	// partition log must record the deletion.
	switch {
	case err != errDeleted || t.topic.Mirror.SourceID != metadata.TopicID{}:
		t.missingSince = time.Time{}
	case t.missingSince.IsZero():
		t.missingSince = w.layout.at
	case w.layout.at.Sub(t.missingSince) > deletionGrace:
		w.startCommit(t, t.faultRequest(faultDeleted, 0))
		return false
	}

	var leader source.Partition
	if err == nil {
		leader, err = w.layout.Locate(t.key)
	}
	if err != nil {
		w.finishTask(t, err)
		return false
	}

	// A new source leader may have a shorter log, so the check for truncation must be repeated.
	t.validated = t.validated && leader == t.leader
	t.leader = leader
	return true
}

func (w *worker) refreshLayout(now time.Time) {
	names := []string{}
	for _, t := range w.topics() {
		names = append(names, t.Name)
	}

	w.refreshing = true
	w.startOperation(source.RequestTimeout, func(ctx context.Context) any {
		layout, err := w.syncer.client.Layout(ctx, names)
		if err == nil {
			err = checkCluster(w.mirror, layout)
		}
		return layoutMsg{Layout: layout, err: err, at: now}
	})
}

// readyRounds pairs tasks with their fetchers, and omits the fetchers that are busy.
func (w *worker) readyRounds(tasks map[fetcherKey][]*task, now time.Time) (rounds []readyRound) {
	for _, key := range slices.SortedFunc(maps.Keys(tasks), fetcherKey.compare) {
		f, err := w.fetcherFor(key)
		if err != nil {
			for _, t := range tasks[key] {
				w.finishTask(t, err)
			}
			continue
		}

		if !f.busy {
			f.neededAt = now // A fetcher that waits for its turn must retain its connection and its place.
			rounds = append(rounds, readyRound{fetcher: f, tasks: tasks[key]})
		}
	}
	return rounds
}

// startRound assigns tasks to their idle fetcher.
func (w *worker) startRound(f *fetcher, tasks []*task) {
	f.busy = true
	f.usedAt = w.node.Now()
	for _, t := range tasks {
		t.busy = true
	}

	// Partitions that received data go last, so that every partition eventually fits in a response.
	slices.SortStableFunc(tasks, func(a, b *task) int { return a.receivedAt.Compare(b.receivedAt) })
	w.startOperation(roundTimeout, func(ctx context.Context) any {
		f.copyOnce(ctx, tasks)
		return roundMsg{fetcher: f, tasks: tasks}
	})
}

func (w *worker) finishRound(m roundMsg) {
	for _, t := range m.tasks {
		w.finishTask(t, nil)
	}
	f := m.fetcher
	f.busy = false
	f.neededAt = w.node.Now()
	w.turns.finish(f)

	// The bandwidth limit delays later rounds by the time that this round's bytes take at the
	// configured rate. That time begins no earlier than the round, so an idle period earns no
	// credit for a burst.
	if rate := w.mirror.Options.BytesPerSecond; rate > 0 {
		if w.resumeAt.Before(f.usedAt) {
			w.resumeAt = f.usedAt
		}
		transferTime := time.Duration(f.lastBytes) * time.Second / time.Duration(rate)
		w.resumeAt = w.resumeAt.Add(transferTime)
	}
}

func (w *worker) closeIdleFetchers(now time.Time) {
	for _, key := range slices.SortedFunc(maps.Keys(w.fetchers), fetcherKey.compare) {
		f := w.fetchers[key]
		if !f.busy && w.dueOrWake(now, f.neededAt.Add(layoutMaxAge)) && w.node.StartTask(f.client.Close) {
			delete(w.fetchers, key)
		}
	}
}

func (w *worker) fetcherFor(key fetcherKey) (*fetcher, error) {
	if f := w.fetchers[key]; f != nil {
		return f, nil
	}
	if len(w.fetchers) >= maxFetchers {
		return nil, stopf("the topics are on more than %d source brokers: divide them among several mirrors",
			maxFetchers/fetchersPerBroker)
	}

	f := &fetcher{run: w.run, acls: w.acls, schemas: w.schemas}
	client, err := w.dial(source.DialOptions{Source: w.mirror.Source, Leader: key.address, AdmitFetch: f.reserveMemory})
	if err != nil {
		return nil, err
	}
	f.client = client
	w.fetchers[key] = f
	return f, nil
}
