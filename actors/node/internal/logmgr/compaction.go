package logmgr

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/ratelimit"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// RunCompaction compacts locally led partitions until the node stops. Internal and user topics have
// separate workers, because one user log can take many minutes and coordinators load their state
// from the internal logs.
func (mgr *Manager) RunCompaction() {
	limiter := newCompactionLimiter(mgr.nodeCtx.Settings())
	internal := mgr.newCompactionWorker(true, limiter)
	user := mgr.newCompactionWorker(false, limiter)
	actors.RunConcurrently(mgr.nodeCtx, internal.run, user.run)
}

// newCompactionLimiter returns the rate limiter that the workers share.
func newCompactionLimiter(settings nodectx.Settings) *ratelimit.Limiter {
	return ratelimit.New(settings("log.cleaner.io.max.bytes.per.second").Float())
}

// compactionWorker runs the compaction passes over either the internal or the user topics. A pass
// visits each partition once and passes do not overlap, so a partition has at most one compaction.
type compactionWorker struct {
	*Manager
	internal    bool // selects internal topics instead of user topics
	concurrency int  // maximum number of concurrent compactions
	limiter     *ratelimit.Limiter
	appendSlot  actors.Semaphore // nil without concurrency

	mu       sync.Mutex
	deferred map[storage.RaftGroupID]deferredCompaction
}

// deferredCompaction is a compaction that was skipped for lack of disk space.
type deferredCompaction struct {
	partition.CompactionPlan
	outputBytes int64 // space that the compaction needs

	since  time.Time // when the first of the consecutive attempts failed
	warned bool      // the latest attempt has been logged
}

func (mgr *Manager) newCompactionWorker(internal bool, limiter *ratelimit.Limiter) *compactionWorker {
	c := &compactionWorker{
		Manager:     mgr,
		internal:    internal,
		concurrency: 1,
		limiter:     limiter,
		deferred:    map[storage.RaftGroupID]deferredCompaction{},
	}
	if !internal && mgr.MaxUserCompactions > 1 {
		c.concurrency = mgr.MaxUserCompactions
		c.appendSlot = actors.NewSemaphore()
	}
	return c
}

func (c *compactionWorker) run() {
	for c.waitForNextPass() {
		switch now := c.Clock.Measure(); {
		case !now.OK:
			c.skipAll(reasonNoClusterTime)
		case !c.metadataCurrent("compaction"):
			c.skipAll(reasonStaleMetadata)
		default:
			c.compactAll(now.MS)
		}
	}
}

// runPass calls compact for each of the worker's partitions, and records the result for status.
// compact returns the reason why the partition's compaction is suspended, or "". It must be safe
// for concurrent use.
func (c *compactionWorker) runPass(compact func(*metadata.Partition, *replica.Ref, *metadata.Topic) string) {
	c.suspended.beginPass(c.internal, c.nodeCtx.Now())

	refs := c.Replicas.All()
	reasons := make([]string, len(refs))
	visit := func(i int) {
		p, t := c.ledPartition(refs[i])
		isSelected := p != nil && t.Settings().Policy.Compact && t.Internal == c.internal
		if isSelected && !c.nodeCtx.Stopped() {
			reasons[i] = compact(p, refs[i], t)
		}
	}
	c.visitConcurrently(len(refs), visit)

	var skipped []clusterhealth.Suspension
	for i, ref := range refs {
		// A log that fits on disk only by itself could lose to its competitors in every pass,
		// so it is retried alone after they have finished.
		if reasons[i] == reasonNoSpace && c.concurrency > 1 {
			visit(i)
		}
		if reasons[i] == reasonNoSpace {
			c.warnInsufficientSpace(ref)
		}

		if reasons[i] != "" {
			skipped = append(skipped,
				clusterhealth.Suspension{RaftGroup: ref.RaftGroup, Work: "compaction", Detail: reasons[i]})
		}
	}
	c.suspended.endPass(c.internal, skipped)
}

// spaceWarningDelay is the time for which a log must lack space before a warning. A shorter lack is
// normal after other compactions, because the store frees their input with a delay.
const spaceWarningDelay = time.Minute

// warnInsufficientSpace logs a compaction that is still deferred at the end of a pass. It logs each
// failed attempt at most once.
func (c *compactionWorker) warnInsufficientSpace(ref *replica.Ref) {
	p, _ := c.ledPartition(ref)
	if p == nil || c.nodeCtx.Stopped() {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	deferred := c.deferred[ref.RaftGroup]
	isPersistent := c.nodeCtx.Now().Sub(deferred.since) >= spaceWarningDelay
	if !isPersistent || deferred.warned {
		return
	}

	deferred.warned = true
	c.deferred[ref.RaftGroup] = deferred
	c.nodeCtx.Log.Warn("skipping log compaction: insufficient disk space",
		"topic", p.Topic, "partition", p.Index, "bytes", deferred.outputBytes)
}

// visitConcurrently calls visit for 0 through n-1, within the worker's concurrency, and waits for
// all calls to return. Unlike in actors.RunInBatches, a long call does not delay the later calls.
func (c *compactionWorker) visitConcurrently(n int, visit func(i int)) {
	var claimed atomic.Int64
	visitUnclaimed := func() {
		for count := int(claimed.Add(1)); count <= n; count = int(claimed.Add(1)) {
			visit(count - 1)
		}
	}

	if c.concurrency == 1 {
		visitUnclaimed()
		return
	}
	actors.RunConcurrently(c.nodeCtx, slices.Repeat([]func(){visitUnclaimed}, c.concurrency)...)
}

func (c *compactionWorker) skipAll(reason string) {
	c.runPass(func(*metadata.Partition, *replica.Ref, *metadata.Topic) string { return reason })
}

// compactAll runs one pass over the worker's partitions. now is the cluster time in milliseconds.
func (c *compactionWorker) compactAll(now int64) {
	start := c.nodeCtx.Now()
	c.runPass(func(p *metadata.Partition, ref *replica.Ref, t *metadata.Topic) string {
		policy := t.Settings().Policy
		if c.nodeCtx.Image().IsMirrorPaused(t) { // The source may no longer compact the topic.
			return reasonMirrorPaused
		}

		// A topic with max.compaction.lag.ms retains its dirty ratio, because a copy must not delay
		// that deadline.
		throttled := ""
		switch {
		case policy.MaxLagMS != math.MaxInt64:
		case c.nodeCtx.Image().IsThrottled(p):
			policy.DirtyRatio = max(policy.DirtyRatio, catchUpDirtyRatio)
			throttled = reasonThrottledMove
		case c.hasLaggingReplica(p, ref.View()):
			policy.DirtyRatio = max(policy.DirtyRatio, catchUpDirtyRatio)
		}

		// The earlier partitions of this pass can have taken many minutes since the cluster time
		// was measured.
		elapsedMS := c.nodeCtx.Now().Sub(start).Milliseconds()
		reason := c.compactPartition(p, ref, policy, now+elapsedMS)
		return cmp.Or(reason, throttled)
	})
}

// catchUpDirtyRatio is the minimum dirty ratio while a replica catches up. Each compaction
// replicates all retained records, so frequent compactions could prevent the catch-up from ending.
// Without any, a slow copy would fill the disks of the other replicas.
const catchUpDirtyRatio = 0.75

// hasLaggingReplica reports whether a replica on a running node is catching up with the leader.
func (c *compactionWorker) hasLaggingReplica(p *metadata.Partition, leader *replica.View) bool {
	return slices.ContainsFunc(p.Members(), func(m metadata.Replica) bool {
		isCurrent := slices.Contains(leader.InSync, m.ID) || slices.Contains(leader.Readers, m.ID)
		return m.Node != c.nodeCtx.ID && !isCurrent && c.nodeCtx.Alive(m.Node)
	})
}

const (
	// Lower bound for log.cleaner.backoff.ms. Each pass queries all nodes and scans all led
	// partitions.
	minCompactionBackoff   = 100 * time.Millisecond
	backoffRecheckInterval = 10 * time.Second // interval for rereading the setting
)

// waitForNextPass blocks until the next compaction pass is due, following changes of
// log.cleaner.backoff.ms. It returns false if the node stops.
func (mgr *Manager) waitForNextPass() bool {
	for {
		now := mgr.nodeCtx.Now()
		backoff := max(mgr.nodeCtx.Settings().Millis("log.cleaner.backoff.ms"), minCompactionBackoff)
		remaining := actors.UntilDue(now, mgr.nodeCtx.StartTime, backoff)

		if mgr.nodeCtx.Wait(min(remaining, backoffRecheckInterval), mgr.nodeCtx.Stopping) >= 0 {
			return false
		}
		if remaining <= backoffRecheckInterval {
			return true
		}
	}
}

// compactPartition compacts a log if that is due. It returns the reason why it could not, or "".
func (c *compactionWorker) compactPartition(
	p *metadata.Partition, ref *replica.Ref, policy partition.Policy, now int64,
) (reason string) {
	var result replica.MaintenanceResult
	done := make(chan struct{})
	ref.Send(&replica.Maintain{
		Policy: policy,
		Now:    now,
		Done: func(got replica.MaintenanceResult) {
			result = got
			close(done)
		},
	})
	if c.nodeCtx.Wait(actors.Forever, done, c.nodeCtx.Stopping) != 0 {
		return ""
	}
	if result.Err != nil || !result.CompactionDue {
		return ""
	}

	if c.stillLacksSpace(ref, result.Compaction) {
		return reasonNoSpace
	}
	if c.Backups != nil && c.Backups.PostponesCompaction(ref.RaftGroup) {
		return reasonBackup
	}
	if c.MaxCompactionKeys > 0 {
		result.Compaction.Keys = min(result.Compaction.Keys, c.MaxCompactionKeys)
	}

	begin := c.nodeCtx.Now()
	pacer := newOverloadPacer(c.nodeCtx)
	compactor := &replica.Compactor{
		Runtime:      c.nodeCtx,
		Stop:         c.nodeCtx.Stopping,
		Limiter:      c.limiter,
		AppendSlot:   c.appendSlot,
		SyncMetadata: c.Metadata.Sync,
		ShouldContinue: func() bool {
			if !c.internal { // a longer log would slow coordinator failover
				pacer.yield()
			}
			return c.mayCompact(ref.RaftGroup, policy)
		},
		HasSpace: func(remaining int64, started bool) bool { return c.reserveSpace(ref, remaining, started) },

		ScratchDir:      c.ScratchDir,
		HasScratchSpace: c.newScratchReserver(ref),
	}
	read, kept, err := compactor.Compact(ref, result)
	c.releaseSpace(ref.RaftGroup)
	elapsed := c.nodeCtx.Now().Sub(begin)

	c.mu.Lock()
	defer c.mu.Unlock()
	previous := c.deferred[ref.RaftGroup]
	delete(c.deferred, ref.RaftGroup)

	var spaceErr *replica.InsufficientSpaceError
	switch {
	case c.nodeCtx.Stopped():
		// An interruption by the shutdown is not worth reporting.
	case errors.As(err, &spaceErr):
		c.deferred[ref.RaftGroup] = deferredCompaction{
			CompactionPlan: result.Compaction,
			outputBytes:    spaceErr.Bytes,
			since:          cmp.Or(previous.since, c.nodeCtx.Now()),
		}
		return reasonNoSpace
	case err != nil:
		c.nodeCtx.Log.Info("log compaction interrupted; it will be retried",
			"topic", p.Topic, "partition", p.Index, "error", err)
		return "the last attempt was interrupted and will be retried: " + err.Error()
	default:
		c.nodeCtx.Log.Info("log compaction finished", "topic", p.Topic, "partition", p.Index,
			"end", result.Compaction.Upto, "bytes_read", read, "bytes_retained", kept, "elapsed", elapsed)
	}
	return ""
}

// stillLacksSpace reports whether a similar compaction was deferred and still does not fit. This
// avoids rereading the whole log to compute the output size.
func (c *compactionWorker) stillLacksSpace(ref *replica.Ref, next partition.CompactionPlan) bool {
	c.mu.Lock()
	last, ok := c.deferred[ref.RaftGroup]
	c.mu.Unlock()
	if !ok {
		return false
	}

	isSimilar := next.Bytes < last.Bytes+last.Bytes/4 && next.Tombstones == last.Tombstones
	return isSimilar && !c.hasSpaceFor(ref, last.outputBytes, false)
}

// mayCompact reports whether a compaction that started under the given policy deletes only records
// that the topic's current policy also allows it to delete.
func (mgr *Manager) mayCompact(s storage.RaftGroupID, started partition.Policy) bool {
	image := mgr.nodeCtx.Image()
	p := image.RaftGroup(s)
	if p == nil || image.Topics[p.Topic] == nil {
		return false
	}

	current := image.Topics[p.Topic].Settings().Policy
	return current.Compact && current.MinLagMS <= started.MinLagMS && current.TombstoneMS <= started.TombstoneMS
}
