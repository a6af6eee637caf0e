package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/stall"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

const (
	fetchMaxWait = 250 * time.Millisecond
	// roundTimeout limits the time for which a round receives nothing from the source. It allows
	// for the barriers and the commit.
	roundTimeout = 3 * source.RequestTimeout
	// minIdleRound prevents a busy loop if the source responds immediately without data.
	minIdleRound = 50 * time.Millisecond
)

type fetcherKey struct {
	address string
	slot    int
}

func (k fetcherKey) compare(other fetcherKey) int {
	return cmp.Or(cmp.Compare(k.address, other.address), cmp.Compare(k.slot, other.slot))
}

// fetcher is a connection to one source broker. It runs one round at a time.
type fetcher struct {
	*run
	acls       *aclBarrier
	schemas    *schemaBarrier
	client     source.Remote
	lastBytes  int // received in the latest round
	sizer      fetchSizer
	congestion congestionDetector
	arrival    atomic.Pointer[arrival] // of the latest fetch; nil until its response begins
	// round is the context of the latest round. It ends after the fetched batches are committed.
	round    atomic.Pointer[context.Context]
	reserved atomic.Int64 // bytes of the node's budget
	// probing exempts a small fetch from the budget, because the round already holds a part of it.
	probing atomic.Bool

	busy     bool      // owned by the worker
	usedAt   time.Time // start of the latest round; owned by the worker
	neededAt time.Time // latest time at which a round was ready or ended; owned by the worker
}

// arrival records when a response began to arrive, and when it obtained memory to continue.
type arrival struct{ began, admitted time.Time }

// copyOnce fetches once for all tasks and commits the results. It records partition errors in the
// tasks.
func (f *fetcher) copyOnce(ctx context.Context, tasks []*task) {
	f.lastBytes = 0
	tasks = f.locate(ctx, f.validate(ctx, tasks))
	if len(tasks) == 0 {
		return
	}

	round, cancel := context.WithCancel(ctx)
	defer f.releaseMemory()
	defer cancel()
	f.round.Store(&round)

	positions := make([]source.Position, len(tasks))
	started := f.node.Now()
	options := f.fetchOptions(tasks)
	for i, t := range tasks {
		positions[i] = source.Position{Partition: t.leader, Offset: t.fetchOffset()}
		t.caughtUp = false
		if t.verifier != nil {
			options.MaxWait = 0 // The comparison advances once per round.
		}
	}

	results, readAt := f.fetch(ctx, positions, options)
	if f.ctx.Err() != nil {
		return // The results can contain records that were written after a pause.
	}

	// The schema and ACL barriers must follow the fetch. Only a check of the source that begins
	// afterward covers every schema and ACL that preceded these records.
	now := f.node.Now()
	f.schemas.withhold(ctx, tasks, results)
	f.readTombstoneRetention(ctx, tasks, results, now)
	aclErr := f.approve(ctx, tasks, results, now)

	var outOfRange []*task
	var commits []func()
	for i, result := range results {
		switch t := tasks[i]; {
		case errors.Is(result.Err, source.ErrThrottled):
			// Throttling is not a failure. The next round fetches the same offset.
		case errors.Is(result.Err, kerr.OffsetOutOfRange):
			outOfRange = append(outOfRange, t)
		case result.Err != nil:
			t.fail(fmt.Errorf("fetch from %s: %w", t.leader.Address, result.Err))
		case aclErr != nil && len(result.Batches) > 0:
			t.sourceEnd = result.HighWatermark
			t.fail(aclErr)
		default:
			f.lastBytes += len(result.Batches)
			t.batchBytes = cmp.Or(largestBatchBytes(result.Batches), t.batchBytes)
			if commit := f.prepareCommit(ctx, t, result, readAt); commit != nil {
				commits = append(commits, commit)
			}
		}
	}

	if len(outOfRange) > 0 {
		commits = append(commits, func() { f.resolveOutOfRange(ctx, outOfRange) })
	}
	actors.RunConcurrently(f.node, commits...)

	// The batches are committed or discarded. Release their memory first, because the verifier's
	// fetch draws on the same budget and could otherwise wait for this round's own reservation.
	f.releaseMemory()
	f.verifyOnce(ctx, tasks)

	if f.lastBytes == 0 {
		f.sleep(ctx, minIdleRound-f.node.Now().Sub(started))
	}
}

// fetch sends one request, and adapts the size and scheduling of later requests to its duration.
// The results show the source as of readAt, which can be long ago on a slow link.
func (f *fetcher) fetch(
	ctx context.Context, positions []source.Position, o source.FetchOptions,
) (results []source.Fetched, readAt time.Time) {
	f.arrival.Store(nil)
	sentAt := f.node.Now()
	results = f.client.Fetch(ctx, positions, o)
	now := f.node.Now()

	received := 0
	for _, result := range results {
		received += len(result.Batches)
	}

	response := f.arrival.Load()
	if response == nil {
		f.sizer.observe(received, 0)
		f.congestion.observeNoResponse()
		return results, now
	}

	transfer := now.Sub(response.admitted)
	f.sizer.observe(received, transfer)
	f.congestion.observe(received, response.began.Sub(sentAt), transfer)
	return results, response.began
}

func largestBatchBytes(batches []byte) (size int) {
	for b, rest, ok := batch.Next(batches); ok; b, rest, ok = batch.Next(rest) {
		size = max(size, len(b))
	}
	return size
}

// prepareCommit returns the function that commits a successful fetch, or nil if none is needed. now
// is the time at which the source read the result.
func (f *fetcher) prepareCommit(ctx context.Context, t *task, result source.Fetched, now time.Time) func() {
	if err := t.checkSourceRetainsPosition(result); err != nil {
		t.fail(err)
		return nil
	}

	if len(result.Batches) > 0 {
		if err := f.checkSpace(t); err != nil {
			t.fail(err)
			// The log start still advances, which can free space.
			result.Batches = nil
			result.Next = t.fetchOffset()
			t.sourceEnd = result.HighWatermark
		}
	}

	t.refreshTopic(f.node.Image()) // It may have been protected while the fetch waited.
	request, needed := t.planImport(result, f.mirror.Options, now.UnixMilli())
	if err := f.guardGaps(ctx, t, &request, now); err != nil {
		t.fail(err)
		return nil
	}

	if needed {
		return func() { f.commitFetched(ctx, t, request, result, now) }
	}
	if !t.failed {
		t.advance(result, now)
	}
	return nil
}

// checkSpace returns an error if the disk of any replica is close to its reserve, at which the node
// would reject writes to all topics.
func (f *fetcher) checkSpace(t *task) error {
	for _, id := range t.topic.Partitions[t.key.Index].Nodes() {
		if !f.options.HasSpace(id) && (id == f.node.ID || f.node.Alive(id)) {
			return fmt.Errorf("copying waits because node %d is close to its disk reserve: add or free disk space, "+
				"or enable tiered storage with `troupe mirror update --topic-config`", id)
		}
	}
	return nil
}

// approve waits for the source's ACLs if any result requires it. After an error, no batch may be
// imported.
func (f *fetcher) approve(ctx context.Context, tasks []*task, results []source.Fetched, now time.Time) error {
	needed := false
	for i, t := range tasks {
		needed = needed || t.needsApproval(results[i], now)
	}
	if !needed || !f.mirror.Options.ACLs {
		return nil
	}

	err := f.acls.await(ctx)
	for i, t := range tasks {
		t.approvedEnd = 0
		if err == nil && results[i].Err == nil {
			t.approvedEnd = results[i].HighWatermark
			t.approvedAt = now
		}
	}
	return err
}

// fetchOptions returns the fetch limits for tasks, which are in the order of their priority.
func (f *fetcher) fetchOptions(tasks []*task) source.FetchOptions {
	size := min(f.sizer.limit(len(tasks)), f.memoryBytes/4)
	if rate := f.mirror.Options.BytesPerSecond; rate > 0 {
		size = int(min(int64(size), max(rate/4, 1<<10)))
	}

	o := source.FetchOptions{MaxBytes: size, MaxBatchBytes: f.node.Image().MaxBatchBytes(), MaxWait: fetchMaxWait}
	if first := slices.IndexFunc(tasks, func(t *task) bool { return !t.caughtUp }); first >= 0 {
		o.ExpectedBatchBytes = tasks[first].batchBytes
	}
	return o
}

// reserveMemory charges a response to the node's budget until the round ends. It runs when the
// response begins to arrive, so fetches that wait for an idle or unreachable broker do not delay
// other fetches.
func (f *fetcher) reserveMemory(bytes int) error {
	if limit := f.node.Image().MaxBatchBytes(); bytes > limit+maxFetchBytes {
		return stopf("a source broker returned %d bytes, but batches are limited to %d: find the batch with `troupe "+
			"mirror check --scan`, then increase --memory, or exclude its topic and delete the copy", bytes, limit)
	}

	if f.probing.Load() {
		return nil
	}

	// An acquisition that exceeds the whole budget would never succeed.
	reserved := int64(min(bytes, f.memoryBytes))
	round := *f.round.Load()
	began := f.node.Now()
	resume := stall.Suspend(round) // The rounds that hold the memory progress or time out.
	err := f.memory.Acquire(round, reserved)
	resume()
	if err != nil {
		return err
	}

	f.arrival.Store(&arrival{began: began, admitted: f.node.Now()})
	f.reserved.Add(reserved)
	if round.Err() != nil { // The round may have released its memory already.
		f.releaseMemory()
	}
	return nil
}

func (f *fetcher) releaseMemory() { f.memory.Release(f.reserved.Swap(0)) }

func (f *fetcher) commitFetched(
	ctx context.Context, t *task, request partition.ImportRequest, result source.Fetched, now time.Time,
) {
	switch err := f.commit(ctx, t.localPartition, request); {
	case protocol.Code(err) == kerr.CorruptMessage.Code:
		t.fail(stopf("the source log does not continue the mirror (%v): %s", err, recopyRemedy))
	case err != nil:
		t.fail(fmt.Errorf("append to the local log: %w", err))
	case request.Cursor.Fault == 0 && !t.failed:
		if c := request.Cursor; request.Restart {
			f.node.Log.Warn("the source deleted records before they were mirrored; continuing at its log start",
				"event", "mirror.skipped", "mirror", f.mirror.Name, "topic", t.key.Topic, "partition", t.key.Index,
				"from", c.SkippedFrom, "to", c.SkippedTo)
		}
		f.observed.bytes.Add(int64(len(request.Batches)))
		t.advance(result, now)
	}
}

// validate checks for source truncation after each error or leader change, and returns the tasks
// that may fetch. Fetches specify the validated leader epoch, so they fail after another election.
func (f *fetcher) validate(ctx context.Context, tasks []*task) (valid []*task) {
	ctx, cancel := stall.Timeout(ctx, f.node, source.RequestTimeout)
	defer cancel()

	var unchecked []source.Partition
	epochs := make(map[source.Key]int32)
	for _, t := range tasks {
		if epoch := t.cursor().SourceEpoch; !t.validated && epoch >= 0 && t.leader.Epoch >= 0 {
			unchecked = append(unchecked, t.leader)
			epochs[t.key] = epoch
		}
	}

	ends := f.client.EpochEnds(ctx, unchecked, epochs)
	for _, t := range tasks {
		epoch, checked := epochs[t.key]
		end := ends[t.key]

		// The source reports where the epoch of the last copied batch ends in its log. If that is
		// before the local log end, or the source has only an earlier epoch, the mirror has records
		// that the source no longer has.
		truncated := end.Offset >= 0 && (end.Offset < t.view.HighWatermark || end.Epoch < epoch)
		switch {
		case checked && end.Err != nil:
			t.fail(fmt.Errorf("check %s for truncation: %w", t.leader.Address, end.Err))
		case checked && t.leader.Epoch < epoch: // not permanent, because a deposed leader has the same effect
			t.fail(stopf("the source leader epoch decreased from %d to %d; if the source was restored, %s",
				epoch, t.leader.Epoch, recopyRemedy))
		case checked && truncated:
			f.stop(ctx, t, faultTruncated, min(end.Offset, t.view.HighWatermark))
		default:
			t.validated = true
			valid = append(valid, t)
		}
	}

	return valid
}

// locate finds the mirror's start time in new partitions, and returns the tasks that may fetch.
func (f *fetcher) locate(ctx context.Context, tasks []*task) []*task {
	startTime := f.mirror.Options.StartTimeMS
	var unlocated []*task
	for _, t := range tasks {
		// Any record of a compacted topic can be the current value of its key.
		if startTime > 0 && !t.located && !t.hasStarted() && !t.topic.Settings().Policy.Compact {
			unlocated = append(unlocated, t)
		}
	}

	if len(unlocated) == 0 {
		return tasks
	}

	// The log end is read first, so that no record after the start time precedes it.
	ends := f.client.ListOffsets(ctx, leadersOf(unlocated), source.HighWatermark)
	found := f.client.ListOffsets(ctx, leadersOf(unlocated), source.AtTime(startTime))
	for _, t := range unlocated {
		if err := errors.Join(ends[t.key].Err, found[t.key].Err); err != nil {
			t.fail(fmt.Errorf("look up the start time on %s: %w", t.leader.Address, err))
			continue
		}

		t.startAt = found[t.key].Offset
		t.located = true
		if t.startAt < 0 { // No record is as recent as the start time.
			t.startAt = ends[t.key].Offset
		}
	}

	return slices.DeleteFunc(tasks, func(t *task) bool { return t.failed })
}

func leadersOf(tasks []*task) []source.Partition {
	partitions := make([]source.Partition, len(tasks))
	for i, t := range tasks {
		partitions[i] = t.leader
	}
	return partitions
}

// resolveOutOfRange finds the starting offset of partitions that are new or were overtaken by the
// source's retention, and stops partitions that cannot continue.
func (f *fetcher) resolveOutOfRange(ctx context.Context, tasks []*task) {
	partitions := leadersOf(tasks)
	starts := f.client.ListOffsets(ctx, partitions, source.LogStart)
	ends := f.client.ListOffsets(ctx, partitions, source.HighWatermark)

	for _, t := range tasks {
		start, end := starts[t.key], ends[t.key]
		if err := errors.Join(start.Err, end.Err); err != nil {
			t.fail(fmt.Errorf("list offsets on %s: %w", t.leader.Address, err))
			continue
		}

		t.sourceEnd = end.Offset
		t.refreshTopic(f.node.Image()) // mayRestart depends on its protection.
		switch {
		case start.Offset > t.fetchOffset() && t.mayRestart(f.mirror.Options):
			t.startAt = start.Offset
		case start.Offset > t.fetchOffset():
			t.fail(stopf("the source deleted offsets %d to %d before they were copied, and continuing would delete "+
				"the earlier records: %s", t.position(), start.Offset-1, recopyRemedy))
		case end.Offset < t.view.HighWatermark:
			f.stop(ctx, t, faultTruncated, end.Offset)
		default:
			t.startAt = 0
			t.located = false
			t.fail(kerr.OffsetOutOfRange)
		}
	}
}

// stop records a permanent fault in the partition log.
func (f *fetcher) stop(ctx context.Context, t *task, fault int32, offset int64) {
	if err := f.commit(ctx, t.localPartition, t.faultRequest(fault, offset)); err != nil {
		t.fail(err)
	}
}
