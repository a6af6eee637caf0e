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
	// minTombstoneMS is the lag that is tolerated regardless of delete.retention.ms, which may be
	// 0.
	minTombstoneMS = 60_000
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
	t.err, t.backoff, t.sourceEnd = nil, 0, max(f.HighWatermark, f.Next)
	if len(f.Batches) > 0 {
		t.receivedAt = now
	}
	if f.Next >= t.target {
		t.syncedAt, t.target, t.targetAt = max(t.syncedAt, t.targetAt), f.HighWatermark, now.UnixMilli()
	}
	if f.Next >= f.HighWatermark || t.syncedAt == 0 {
		t.syncedAt = now.UnixMilli()
	}
}

// hasPosition reports whether the local log end corresponds to a source offset. Until then, the
// copy may start at any offset.
func (t *task) hasPosition() bool {
	return t.view.HighWatermark > 0 || t.view.Import.Cursor.SyncedAt != 0
}

func (t *task) fetchOffset() int64 {
	if t.hasPosition() {
		// The log start is higher if a leader change interrupted the first request.
		return max(t.view.HighWatermark, t.view.Import.LogStart)
	}
	return t.startAt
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
func (t *task) planImport(f source.Fetched, followLogStart bool, now int64) (r partition.ImportRequest, needed bool) {
	r = t.newRequest()
	r.Batches = f.Batches
	switch {
	case !t.hasPosition() && len(f.Batches) == 0 && f.Next < f.HighWatermark:
		return r, false // The first batch may begin below the log start, so it must determine the position.
	case !t.hasPosition():
		r.LogStart = t.startAt
	case followLogStart:
		r.LogStart = max(0, min(f.LogStart, t.view.HighWatermark))
	}
	policy := t.topic.Settings().Policy
	if t.syncedAt == 0 && policy.Compact && t.view.Import.Base > 0 {
		// An attached log has lagged since the cutover, which followed its latest record.
		t.syncedAt = max(1, min(now, t.view.Source().MaxTimestamp))
	}
	syncedAt := cmp.Or(t.syncedAt, now)
	horizon := max(policy.TombstoneMS, minTombstoneMS)
	age := syncedAt - r.Cursor.SyncedAt
	refresh := policy.Compact && age > horizon/4 // The next leader needs a recent time for the check below.
	if len(f.Batches) > 0 {
		epoch, hasGaps := summarize(f.Batches, t.fetchOffset())
		if hasGaps && policy.Compact && t.view.HighWatermark > t.view.LogStart && now-syncedAt > horizon {
			return t.faultRequest(faultCompacted, 0), true
		}
		r.Cursor.SourceEpoch, refresh = epoch, age > cursorIntervalMS
	}
	if refresh || r.Cursor.SyncedAt == 0 {
		r.Cursor.SyncedAt = syncedAt
	}
	return r, len(r.Batches) > 0 || r.Cursor != t.cursor() || r.LogStart > t.view.LogStart
}

// summarize returns the leader epoch of the last batch, and whether any offset from next onward
// lacks a record. The epoch of an empty batch is -1, because its offsets can span several epochs.
func summarize(batches []byte, next int64) (epoch int32, hasGaps bool) {
	for b, rest, ok := batch.Next(batches); ok; b, rest, ok = batch.Next(rest) {
		hasGaps = hasGaps || b.BaseOffset() > next || b.Count() <= b.LastOffsetDelta()
		if epoch, next = b.LeaderEpoch(), b.NextOffset(); b.Count() == 0 {
			epoch = -1
		}
	}
	return epoch, hasGaps
}
