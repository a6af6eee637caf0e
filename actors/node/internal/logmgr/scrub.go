package logmgr

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/ratelimit"
	"github.com/troupe-mq/troupe/storage"
)

// ScrubConfig configures background verification of stored data, which detects corruption in unread
// data while other replicas are still intact.
type ScrubConfig struct {
	Interval       time.Duration // delay before each pass; 0 disables scrubbing
	BytesPerSecond int64         // read rate limit; 0 means unlimited
}

// scrubCounters holds the counters reported by ScrubStats.
type scrubCounters struct {
	bytes, passes, corruptions atomic.Int64
}

// ScrubStats holds scrub totals since the node started.
type ScrubStats struct {
	Bytes       int64 // bytes read
	Passes      int64 // completed passes
	Corruptions int64 // corrupt replicas and tables found
}

// ScrubStats returns the scrub totals since the node started.
func (mgr *Manager) ScrubStats() ScrubStats {
	return ScrubStats{mgr.scrubbed.bytes.Load(), mgr.scrubbed.passes.Load(), mgr.scrubbed.corruptions.Load()}
}

// RunScrubber periodically verifies all stored data until the node stops.
func (mgr *Manager) RunScrubber() {
	interval := mgr.Scrub.Interval
	if interval <= 0 {
		return
	}
	for mgr.nodeCtx.Wait(interval, mgr.nodeCtx.Stopping) != 0 {
		mgr.scrubLogs()
		mgr.scrubTables()
		mgr.scrubbed.passes.Add(1)
	}
}

// scrubLogs reads all entries and checkpoints at the configured rate. Reading corrupt data
// quarantines its replica.
func (mgr *Manager) scrubLogs() {
	r := ratelimit.New(float64(mgr.Scrub.BytesPerSecond))
	before, pacer := int64(0), newOverloadPacer(mgr.nodeCtx)
	// fails only when the node stops
	_ = storage.Verify(mgr.nodeCtx.Context, mgr.Store, func(v storage.VerifyProgress) {
		mgr.scrubbed.bytes.Add(v.Bytes - before)
		r.Reserve(mgr.nodeCtx.Now(), int(v.Bytes-before))
		before = v.Bytes
		// Raft group 0 marks previously known corruption
		if p := v.Report; p != nil && !p.IsIntact() && p.RaftGroup != 0 {
			mgr.scrubbed.corruptions.Add(1)
			mgr.nodeCtx.Log.Error("scrub detected corruption",
				"partition", mgr.nodeCtx.RaftGroupName(p.RaftGroup),
				"raft_group", p.RaftGroup, "replica", p.Replica, "corruptions", p.Corruptions)
		}
		pacer.yield()
		if wait := r.Delay(mgr.nodeCtx.Now()); wait > 0 {
			mgr.nodeCtx.Sleep(wait)
		}
	})
}

// scrubTables verifies the store's tables. A corrupt table cannot be repaired while the store is
// open. If the cluster does not need this node's data, the node fails so that a restart quarantines
// the store and rebuilds it. Otherwise the node continues to serve the readable data.
func (mgr *Manager) scrubTables() {
	t, ok := mgr.Disk.(storage.TableChecker)
	if !ok || mgr.nodeCtx.Stopped() {
		return
	}
	bytes, err := t.CheckTables()
	mgr.scrubbed.bytes.Add(bytes)
	if err == nil || mgr.nodeCtx.Stopped() {
		return
	}
	mgr.scrubbed.corruptions.Add(1)
	if reason := mgr.Membership.DiskLossBlocker(mgr.nodeCtx.ID); reason != "" {
		mgr.nodeCtx.Log.Error("store is corrupt; continuing with the readable data because the cluster needs it",
			"error", err, "reason", reason)
		return
	}
	mgr.nodeCtx.FatalUnlessStopping(
		fmt.Errorf("store is corrupt: %w; other nodes have its data, so restart this node to quarantine "+
			"the store and rebuild it", err))
}
