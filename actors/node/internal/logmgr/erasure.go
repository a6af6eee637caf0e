package logmgr

import (
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// erasurePassesPerDeadline leaves most of the deadline to the store, which needs about half of it.
const erasurePassesPerDeadline = 10

// logPrefix identifies a state of a log's deleted prefix.
type logPrefix struct {
	start, compactedTo int64
	firstRetained      uint64 // index of the first live compaction output, or 0
	hasUncompacted     bool
}

func prefixOf(v *replica.View) logPrefix {
	compacted := v.Source().Cleaned
	p := logPrefix{start: v.LocalStart(), compactedTo: compacted.Upto}
	p.hasUncompacted = max(p.start, p.compactedTo) < v.HighWatermark
	if len(compacted.Retained) > 0 {
		p.firstRetained = compacted.Retained[0].Index
	}
	return p
}

// releasedPrefixes holds the prefixes that have no obsolete entries, so that unchanged logs are not
// read again.
type releasedPrefixes map[storage.RaftGroupID]logPrefix

// RunErasure periodically releases the log entries that contain only deleted records, until the
// node stops. A trim or compaction releases only whole segments, and an idle partition would retain
// the remainder indefinitely (invariant 21).
func (mgr *Manager) RunErasure() {
	interval := mgr.nodeCtx.Settings().Millis("log.retention.check.interval.ms")
	if mgr.ErasureDeadline > 0 {
		interval = min(interval, mgr.ErasureDeadline/erasurePassesPerDeadline)
	}

	var released releasedPrefixes
	mgr.nodeCtx.Every(interval, func(time.Time) {
		mgr.readCorruptRanges()
		released = mgr.releaseObsoleteEntries(released)
	})
}

// readCorruptRanges starts the repair of the entries that the store has failed to rewrite. Until
// then, it cannot erase the deleted records that are stored with them.
func (mgr *Manager) readCorruptRanges() {
	reporter, ok := mgr.Disk.(storage.CorruptionReporter)
	if !ok {
		return
	}

	for _, r := range reporter.TakeCorruptRanges() {
		for next := r.From; next < r.To; {
			entries, err := mgr.Store.Entries(r.Replica, next, r.To, storage.MaxPackBytes)
			next += uint64(len(entries))
			if d := storage.DamageOf(err); d != nil {
				next = d.Last + 1
			} else if err != nil {
				break // The store reports the range again if it still needs it.
			}
		}
	}
}

// releaseObsoleteEntries runs one pass over the led partitions. It takes the result of the previous
// pass. It needs no metadata barrier, because the deletions are already committed.
func (mgr *Manager) releaseObsoleteEntries(previous releasedPrefixes) releasedPrefixes {
	released := make(releasedPrefixes)
	mgr.forEachLedPartition(func(p *metadata.Partition, ref *replica.Ref, _ *metadata.Topic) {
		v := ref.View()
		prefix := prefixOf(v)
		if previous[ref.RaftGroup] == prefix || mgr.nodeCtx.Stopped() {
			released[ref.RaftGroup] = prefix
			return
		}

		switch index, err := v.ObsoleteIndex(); {
		case err != nil: // usually a concurrent trim
			mgr.nodeCtx.Log.Debug("search for obsolete log entries failed; it will be retried",
				"topic", p.Topic, "partition", p.Index, "error", err)
		case index > 0:
			ref.Send(&replica.ReleaseEntries{Index: index}) // the next pass verifies the result
		default:
			released[ref.RaftGroup] = prefix
		}
	})
	return released
}
