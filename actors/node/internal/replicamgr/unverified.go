package replicamgr

import (
	"errors"
	"slices"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// Entries that were found damaged are unverified if no fault describes them: after a restart, if
// the replica had too many faults, or if only the first entry of a fault has recovered. The repair
// task reads them again, which creates the faults. No damage is therefore forgotten, even if no
// client reads it again.

// entryRange is the log entries from First to Last, inclusive.
type entryRange struct {
	First uint64 `json:"First"`
	Last  uint64 `json:"Last"`
}

// addUnverifiedLocked adds a range unless another contains it. At the limit, it widens the last
// range instead. The caller must hold repairTable.mu.
func (j *repairJob) addUnverifiedLocked(r entryRange) {
	contains := func(known entryRange) bool { return known.First <= r.First && r.Last <= known.Last }
	switch {
	case slices.ContainsFunc(j.unverified, contains):
	case len(j.unverified) < maxFaults:
		j.unverified = append(j.unverified, r)
	default:
		last := &j.unverified[len(j.unverified)-1]
		*last = entryRange{First: min(last.First, r.First), Last: max(last.Last, r.Last)}
	}
}

// canVerifyLocked reports whether j has an unverified range, and capacity for another fault. The
// caller must hold repairTable.mu.
func (j *repairJob) canVerifyLocked() bool { return len(j.unverified) > 0 && len(j.faults) < maxFaults }

// firstUnverified returns the range to verify next. Only the job's task changes that range.
func (t *repairTable) firstUnverified(j *repairJob) (r entryRange, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if !j.canVerifyLocked() {
		return entryRange{}, false
	}
	return j.unverified[0], true
}

// markVerified removes the entries up to last from the first unverified range.
func (t *repairTable) markVerified(j *repairJob, last uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if first := &j.unverified[0]; last < first.Last {
		first.First = last + 1
	} else {
		j.unverified = j.unverified[1:]
	}
}

// verifyRanges reads the job's unverified entries. It leaves the rest to the next round if a read
// fails, or if the faults reach their limit.
func (t *repairTask) verifyRanges() {
	repairs := &t.mgr.repairs
	r, ok := repairs.firstUnverified(t.job)
	if !ok {
		return
	}

	// A deleted or quarantined replica has the zero state, whose log is empty.
	state, err := State(t.mgr.Disk, t.job.replica)
	if err != nil && !errors.Is(err, storage.ErrNotFound) {
		return
	}

	for ; ok && !t.mgr.nodeCtx.Stopped(); r, ok = repairs.firstUnverified(t.job) {
		last, verified := t.verifyPrefix(r, state)
		if !verified {
			return
		}
		repairs.markVerified(t.job, last)
	}
}

// verifyPrefix checks the first entries of r, and returns the last one that is intact, deleted or
// part of a fault. ok is false if it has learned nothing.
func (t *repairTask) verifyPrefix(r entryRange, state storage.State) (last uint64, ok bool) {
	mgr, id := t.mgr, t.job.replica
	switch {
	case r.First > min(r.Last, state.Last.Index) || mgr.isOutOfService(id):
		return r.Last, true
	case r.First <= state.Start.Index:
		return state.Start.Index, true
	}

	// Only a running replica learns of corruption whose scope is unknown.
	isRunning := mgr.runningReplica(t.job.raftGroup, id) != nil
	entries, err := storage.ReadEntries(mgr.Store(), id, r.First, min(r.Last, state.Last.Index)+1,
		storage.MaxPackBytes, storage.ReadOptions{Class: iosched.Scrub})
	if err == nil {
		return r.First + uint64(len(entries)) - 1, true
	}

	if f, _ := mgr.repairs.find(id, r.First, r.First); f != nil {
		return f.damage.Last, true
	}

	// Such corruption quarantines the replica, or becomes a fault of its entire log.
	isUnscoped := errors.Is(err, storage.ErrCorrupt) && !errors.Is(err, errTransient) && !storage.IsRepairPending(err)
	return r.Last, isUnscoped && isRunning
}
