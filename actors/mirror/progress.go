package mirror

import (
	"cmp"
	"time"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

const (
	// cursorIntervalMS is the interval at which an active partition persists its progress.syncedAt.
	cursorIntervalMS = 15_000
)

// progress compares a partition with its source. Times are in Unix milliseconds.
type progress struct {
	localEpoch int32
	err        error
	sourceEnd  int64 // latest known high watermark, or -1
	// syncedAt is the latest time whose source records have all been copied. During the initial
	// copy, it is the start of that copy, and before that it is 0.
	syncedAt int64
	// target is the source's high watermark at targetAt. It advances syncedAt under continuous
	// load.
	target, targetAt int64
	receivedAt       time.Time // latest fetch that returned data
}

// progressOf returns the progress published in the current leader epoch, or else the persisted
// progress.
func (o *observations) progressOf(m *metadata.Mirror, l localPartition) progress {
	if p, ok := o.partitions.Load(l.view.RaftGroup); ok && p.(progress).localEpoch == l.view.Epoch {
		return p.(progress)
	}

	p := progress{localEpoch: l.view.Epoch, sourceEnd: -1}
	if l.view.Import.Session == m.ID {
		p.syncedAt = l.view.Import.Cursor.SyncedAt
	}
	return p
}

// advance records that all batches of a fetch are committed.
func (t *task) advance(f source.Fetched, now time.Time) {
	t.err = nil
	t.retries = 0
	t.sourceEnd = max(f.HighWatermark, f.Next)
	t.caughtUp = f.Next >= f.HighWatermark
	if len(f.Batches) > 0 {
		t.receivedAt = now
	}

	// Under continuous load, a fetch may never reach the current high watermark. Reaching an
	// earlier one shows that the copy is complete as of that time.
	if f.Next >= t.target {
		t.syncedAt = max(t.syncedAt, t.targetAt)
		t.target = f.HighWatermark
		t.targetAt = now.UnixMilli()
	}
	if f.Next >= f.HighWatermark || t.syncedAt == 0 {
		t.syncedAt = now.UnixMilli()
	}
}

// hasStarted reports whether the local log end corresponds to a source offset.
func (t *task) hasStarted() bool {
	return t.view.HighWatermark > 0 || t.view.Import.Cursor.SyncedAt != 0
}

// position returns the next offset of the local log. The log start is higher than the log end if a
// leader change interrupted the first request.
func (t *task) position() int64 { return max(t.view.HighWatermark, t.view.Import.LogStart) }

// hasPosition reports whether the copy continues the local log. Otherwise, it starts or restarts at
// startAt.
func (t *task) hasPosition() bool { return t.hasStarted() && t.startAt <= t.position() }

func (t *task) fetchOffset() int64 { return max(t.startAt, t.position()) }

// mayRestart reports whether the local records may be discarded after the source has deleted them
// and their successors. Retaining them would leave a gap that can hide tombstones and markers.
func (t *task) mayRestart(o metadata.MirrorOptions) bool {
	initialCopy := !t.view.Import.Cursor.CaughtUp && t.view.Import.Base == 0
	isEmpty := t.view.LogStart == t.view.HighWatermark
	return isEmpty || followsLogStart(o, t.topic) || (initialCopy && !t.topic.IsProtected())
}

// checkSourceRetainsPosition returns an error if a successful fetch began below the source's log
// start. Only a partition that was recreated after a loss permits that (ADR 36). Its log start
// reflects no deletion, and following it would delete what may be the last copy of the lost
// records.
func (t *task) checkSourceRetainsPosition(f source.Fetched) error {
	hasRecords := t.view.LogStart < t.view.HighWatermark
	if !hasRecords || !t.hasPosition() || f.LogStart <= t.position() {
		return nil
	}
	return stopf("the source partition lost its records and restarted at offset %d, so the mirror may have "+
		"their only copy: save them, then %s", f.LogStart, recopyRemedy)
}

// cursor returns the persisted cursor. Its epoch is -1 if no batch has been copied.
func (t *task) cursor() partition.ImportCursor {
	return cmp.Or(t.view.Import.Cursor, partition.ImportCursor{SourceEpoch: -1})
}

// newRequest returns a request that changes nothing and is conditional on the log end offset.
func (t *task) newRequest() partition.ImportRequest {
	return partition.ImportRequest{Expected: t.view.HighWatermark, End: t.view.HighWatermark, Cursor: t.cursor()}
}

func (t *task) faultRequest(fault int32, offset int64) partition.ImportRequest {
	r := t.newRequest()
	r.Cursor.Fault, r.Cursor.FaultOffset = fault, offset
	return r
}

// planImport converts a successful fetch to a request. needed is false if the request would change
// nothing.
func (t *task) planImport(
	f source.Fetched, o metadata.MirrorOptions, now int64,
) (r partition.ImportRequest, needed bool) {
	r = t.newRequest()
	r.Batches = f.Batches
	switch c := &r.Cursor; {
	case !t.hasPosition() && len(f.Batches) == 0 && f.Next < f.HighWatermark:
		return r, false // The first batch may begin below the log start, so it must determine the position.
	case !t.hasStarted():
		r.LogStart = t.startAt
	case !t.hasPosition():
		r.LogStart = t.startAt
		r.Restart = true
		c.SourceEpoch = -1
		c.VerifyTo = 0
		c.Skipped += t.startAt - t.position()
		c.SkippedFrom, c.SkippedTo = t.position(), t.startAt
		t.syncedAt = now
	case followsLogStart(o, t.topic):
		r.LogStart = max(0, min(f.LogStart, t.view.HighWatermark))
	}

	r.Cursor.SourceStart = max(0, f.LogStart)
	r.Cursor.Retain = !overridesRetention(o)
	r.Cursor.CaughtUp = r.Cursor.CaughtUp || f.Next >= f.HighWatermark
	if len(f.Batches) > 0 {
		r.Cursor.SourceEpoch, _ = summarize(f.Batches, t.fetchOffset())
	}
	r.Cursor.SyncedAt = t.syncedAtToPersist(len(f.Batches) > 0, now)

	needed = len(r.Batches) > 0 || r.Cursor != t.cursor() || r.LogStart > t.view.LogStart
	return r, needed
}

// syncedAtToPersist returns the cursor's time, which changes at intervals to avoid an entry for each
// fetch. The next leader of an idle compacted partition needs it for mayMissDeletions.
func (t *task) syncedAtToPersist(active bool, now int64) int64 {
	policy := t.topic.Settings().Policy
	if t.syncedAt == 0 && policy.Compact && t.view.Import.Base > 0 {
		// An attached log has lagged since the cutover, which followed its latest record.
		t.syncedAt = max(1, min(now, t.view.Source().MaxTimestamp))
	}

	syncedAt := cmp.Or(t.syncedAt, now)
	stored := t.cursor().SyncedAt
	age := syncedAt - stored
	idleRefreshDue := policy.Compact && age > policy.TombstoneMS/4
	refreshDue := age > cursorIntervalMS && (active || idleRefreshDue)
	if stored == 0 || refreshDue {
		return syncedAt
	}
	return stored
}

// summarize returns the leader epoch of the last batch, and whether any offset from next onward
// lacks a record. The epoch of an empty batch is -1, because its offsets can span several epochs.
func summarize(batches []byte, next int64) (epoch int32, hasGaps bool) {
	for b, rest, ok := batch.Next(batches); ok; b, rest, ok = batch.Next(rest) {
		followsGap := b.BaseOffset() > next
		lacksRecords := b.Count() <= b.LastOffsetDelta()
		hasGaps = hasGaps || followsGap || lacksRecords
		next = b.NextOffset()

		epoch = b.LeaderEpoch()
		if b.Count() == 0 {
			epoch = -1
		}
	}
	return epoch, hasGaps
}
