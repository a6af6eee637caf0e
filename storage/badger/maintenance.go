package badger

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
)

// Maintenance runs in a background job, so that writes do not wait for reads. The job finds
// obsolete packs and reads the packs that must be rewritten. It does not modify Badger: the writer
// commits its result with a later transaction, and then starts the next job. A result never becomes
// invalid, because the entries of an epoch are immutable, but a repair can move its packs; see
// refreshResult. Losing a result loses no data. Only overdue merging delays a transaction; see
// stallForMerging.
const (
	// MinPackBytes is the average size below which consecutive packs are merged. At this size, a
	// cold read loads 1.5 times the data.
	MinPackBytes = 8 << 10
	// These packs are merged as soon as they reach either limit. See merge.go for the later merge.
	mergeBytes = 64 << 10
	mergePacks = 64

	// A job stops at these limits. Its last rewrite can exceed the counts by mergePacks.
	baseJobBytes    = 8 << 20 // see jobByteLimit
	maxJobPacks     = 128
	maxJobDeletions = 4096

	// jobWaitTimeout is the maximum time that Reclaim waits for a job, and thus delays a new write.
	jobWaitTimeout = time.Millisecond
)

// maintenanceState is owned by the writer. Open rebuilds it.
type maintenanceState struct {
	queued        taskQueues
	job           *maintenanceJob                  // nil once its result is committed
	jobOvertaken  bool                             // a repair was committed since job started
	fragments     map[storage.ReplicaID]*fragments // at the end of each log
	merges        mergeState
	appendedBytes int64 // since a job last started or was not needed
	smallBytes    int64 // the part of appendedBytes that will need merging
}

// taskQueues holds tasks in the order of their execution.
type taskQueues struct {
	required []task // free space or erase data
	optional []task // improve the layout; these wait while the disk is nearly full
}

// task adds to the result of a job. It returns false if the next job must continue it.
type task func(*maintenanceJob) (finished bool)

// maintenanceJob is owned by its goroutine until done is closed.
type maintenanceJob struct {
	done  chan struct{}
	tasks taskQueues // the job leaves the unfinished tasks

	maxBytes int64

	// These fields apply only to merge tasks.
	maxMergedBytes int64
	mergedBytes    int64
	scannedKeys    int

	obsolete  map[string]packRef // packs to delete, by key
	rewritten []newPack
	relocated []relocatedValue
	bytes     int64 // of rewritten and relocated
	onCommit  []func()
}

func (j *maintenanceJob) isDone() bool {
	if j == nil {
		return false
	}
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

func (j *maintenanceJob) isFull() bool {
	return len(j.obsolete) >= maxJobDeletions || len(j.rewritten)+len(j.relocated) >= maxJobPacks ||
		j.bytes >= j.maxBytes || j.scannedKeys >= maxJobScannedKeys
}

// run executes and removes tasks until the job is full. A task may append to the queue.
func (j *maintenanceJob) run(queue *[]task) {
	for len(*queue) > 0 && !j.isFull() {
		finished := (*queue)[0](j)
		if !finished {
			return
		}

		(*queue)[0] = nil
		*queue = (*queue)[1:]
	}
}

// startMaintenance starts a job if work is queued and the previous result is committed.
func (s *Store) startMaintenance() {
	m := &s.maintenance
	if m.job != nil || s.floor == nil || !s.isIndexLoaded() {
		return
	}

	for len(s.reclaim.relocations) > 0 {
		m.queued.required = append(m.queued.required, <-s.reclaim.relocations)
	}
	s.scheduleMerges()

	// Reset the counters even if no job starts. Otherwise, all appends between two rounds would
	// enlarge the first job of the next round.
	maxBytes := s.jobByteLimit()
	maxMergedBytes := m.mergeByteLimit()
	m.appendedBytes = 0
	m.smallBytes = 0

	// Optional tasks write new packs before the old ones can be freed, so they need spare space.
	optional := len(m.queued.optional) > 0 && s.spareBytes() > baseJobBytes
	if !optional && len(m.queued.required) == 0 {
		return
	}

	j := &maintenanceJob{
		done:           make(chan struct{}),
		tasks:          m.queued,
		maxBytes:       maxBytes,
		maxMergedBytes: maxMergedBytes,
		obsolete:       make(map[string]packRef),
	}
	started := s.reclaim.goUnlessClosing(s.options.Fatal, func() {
		j.run(&j.tasks.required)
		if optional {
			j.run(&j.tasks.optional)
		}
		// Set the flag before closing done, which hands the job to the writer and lets takeResult clear the
		// flag.
		s.cleanupBacklog.Store(len(j.tasks.required) > 0)
		close(j.done)
	})
	if started {
		m.job = j
		m.queued = taskQueues{}
	}
}

// jobByteLimit returns the bytes that the next job may rewrite. A transaction commits at most one job,
// so merging keeps up only if the job is larger than the appends. The write buffer size bounds its memory.
func (s *Store) jobByteLimit() int64 {
	return baseJobBytes + min(s.maintenance.appendedBytes, s.options.WriteBufferBytes)
}

// takeResult returns a repair or the finished job, whose result the caller must commit together
// with updates, or else an empty job.
func (s *Store) takeResult(updates replicaUpdates) *maintenanceJob {
	if repair := s.takeRepair(updates); repair != nil {
		return repair
	}

	m := &s.maintenance
	m.stallForMerging()
	j := m.job
	if !j.isDone() {
		return &maintenanceJob{}
	}

	s.cleanupBacklog.Store(false)
	m.job = nil
	if m.jobOvertaken {
		m.jobOvertaken = false
		s.refreshResult(j)
	}

	// The unfinished tasks precede those that were queued during the job, because afterQueuedTasks
	// relies on the order of the queue.
	m.queued = taskQueues{
		required: append(j.tasks.required, m.queued.required...),
		optional: append(j.tasks.optional, m.queued.optional...),
	}
	return j
}

// releaseSpace allows the space of the obsolete extents to be freed after their deletion is durable.
func (s *Store) releaseSpace(j *maintenanceJob) {
	var extents []extent.Location
	removed := false
	for _, p := range j.obsolete {
		if p.isExtent() {
			extents = append(extents, p.extent)
			removed = removed || s.lookupRecord(p.replica).Removed
		}
	}

	s.releaseExtents(extents)
	if removed { // unlike after a trim, the rest of the files may never expire
		s.extents.dir.Drain()
	}

	for _, f := range j.onCommit {
		f()
	}
}

// queueDeletion schedules the deletion of the obsolete packs among those that overlap entries.
func (s *Store) queueDeletion(r storage.ReplicaID, entries span) {
	s.queueDeletionBetween(r, seekKey(r, entries, entries.from), seekKey(r, entries, entries.to-1))
}

// queueDeletionOfAll is like queueDeletion for all packs of a replica.
func (s *Store) queueDeletionOfAll(r storage.ReplicaID) {
	last := span{indexRange: indexRange{generation: math.MaxUint32}, epoch: math.MaxUint32}
	s.queueDeletionBetween(r, replicaKey('L', r), seekKey(r, last, math.MaxUint64))
}

func (s *Store) queueDeletionBetween(r storage.ReplicaID, next, last []byte) {
	s.maintenance.queued.required = append(s.maintenance.queued.required, func(j *maintenanceJob) bool {
		next = s.findObsoletePacks(j, r, next, last)
		return next == nil
	})
}

// findObsoletePacks adds the packs between two seek keys that the durable replica record does not
// use. It returns the key at which to continue, or nil. The packs of a suspect replica are retained
// until it is removed.
func (s *Store) findObsoletePacks(j *maintenanceJob, r storage.ReplicaID, first, last []byte) (next []byte) {
	s.mu.RLock()
	h := s.lookupRecord(r)
	version := s.version
	s.mu.RUnlock()

	// The record of a suspect replica may be stale or missing, so it cannot prove that a pack is
	// obsolete.
	if !h.Removed && (!h.Known || h.Suspect) {
		return nil
	}

	// Reading at the record's version hides newer packs, which the record does not list. The scan
	// fails only after a fatal write error.
	_ = s.view(version, func(txn *badger.Txn) error {
		return scanKeys(txn, replicaKey('L', r), first, func(item *badger.Item) bool {
			if len(j.obsolete) >= maxJobDeletions {
				next = item.KeyCopy(nil)
				return false
			}

			p, err := decodePackRef(item)
			_, live := h.spanOf(p.span)
			unused := err == nil && !live
			if h.Removed || unused {
				j.obsolete[string(item.Key())] = p
			}

			// If packs overlap, several obsolete packs can end at or after the last entry.
			return unused || bytes.Compare(item.Key(), last) < 0
		})
	})
	return next
}

// fragments describes consecutive packs whose average size is below MinPackBytes.
type fragments struct {
	span
	packs, bytes int
}

// trackFragments records the next pack of a log, and queues a merge if it is due.
func (s *Store) trackFragments(p packRef) {
	f := s.maintenance.fragments[p.replica]
	if f == nil {
		f = &fragments{}
		s.maintenance.fragments[p.replica] = f
	}
	mergeDue := f.add(p)
	if mergeDue {
		s.queueRewrite(p.replica, f.span)
	}
}

// add records the next pack of a log, and reports whether f.span should now be merged.
func (f *fragments) add(p packRef) (due bool) {
	continues := f.packs > 0 && f.generation == p.generation && f.epoch == p.epoch && f.to == p.from
	if !continues {
		*f = fragments{span: p.span}
	}

	f.to = p.to
	f.packs++
	f.bytes += p.bytes

	switch {
	case f.bytes >= f.packs*MinPackBytes:
		f.packs = 0
	case f.bytes >= mergeBytes || f.packs == mergePacks:
		f.packs = 0
		return true
	}
	return false
}

// queueRewrite schedules an optional rewrite. After a failure, the packs remain until the next
// Open.
func (s *Store) queueRewrite(r storage.ReplicaID, entries span) {
	s.maintenance.queued.optional = append(s.maintenance.queued.optional, func(j *maintenanceJob) bool {
		s.rewriteOrWarn(j, r, entries)
		return true
	})
}

func (s *Store) rewriteOrWarn(j *maintenanceJob, r storage.ReplicaID, entries span) {
	if err := s.rewritePacks(j, r, entries); err != nil {
		s.options.Logger.Warn("cannot read log entries for rewriting", "replica", r, "error", err)
	}
}

var errNoSpaceForRewrite = errors.New("the disk is nearly full; free some space")

// rewritePacks replaces the packs that overlap entries with Badger values that contain only their
// live entries. It skips a single, entirely live pack, unless it is an extent and extents are
// disabled.
func (s *Store) rewritePacks(j *maintenanceJob, r storage.ReplicaID, entries span) error {
	err := s.readReplica(r, func(txn *badger.Txn, h replicaRecord) error {
		everything := indexRange{generation: entries.generation, from: 0, to: math.MaxUint64}
		live, ok := h.spanOf(span{indexRange: everything, epoch: entries.epoch})
		if !ok {
			return nil
		}

		reader := s.newLogReader(txn, h, func(bytes int) []byte { return make([]byte, bytes) })
		defer reader.close()

		// If the entries have been deleted, their pack can still be live as the first or last of
		// the span.
		nearest := live
		nearest.from = min(max(entries.from, live.from), live.to-1)
		nearest.to = min(max(entries.to, live.from+1), live.to)
		old, err := reader.groupAround(live, nearest.indexRange)
		if err != nil || old.bounds().intersect(entries.indexRange).count() == 0 || j.replacesAny(old.packs) {
			return err
		}

		// The repaired parts of a damaged pack do not count as further packs.
		live = old.span
		bounds := old.bounds()
		whole := slices.IndexFunc(old.packs, func(p packRef) bool { return p.indexRange == bounds })
		isSingleLivePack := whole >= 0 && old.packs[whole].span == live
		mustLeaveExtent := whole >= 0 && old.packs[whole].isExtent() && !s.extents.enabled
		if isSingleLivePack && !mustLeaveExtent {
			return nil
		}

		if !s.hasSpaceFor(2*baseJobBytes + j.bytes) {
			return errNoSpaceForRewrite
		}
		retained, err := reader.read(live.indexRange, math.MaxUint64)
		if errors.Is(err, storage.ErrCorrupt) {
			s.corruptRanges.Store(storage.EntryRange{Replica: r, From: live.from, To: live.to}, nil)
		}
		if err != nil {
			return err
		}

		packs := appendPacks(nil, r, live, retained, placement{})
		j.rewritten = append(j.rewritten, packs...)
		j.bytes += valueLogBytes(packs)
		for _, p := range old.packs {
			j.obsolete[string(p.key())] = p
		}
		return nil
	})
	if errors.Is(err, storage.ErrNotFound) { // the replica was removed
		return nil
	}
	return err
}

// TakeCorruptRanges implements storage.CorruptionReporter.
func (s *Store) TakeCorruptRanges() (all []storage.EntryRange) {
	for key := range s.corruptRanges.Range {
		s.corruptRanges.Delete(key)
		all = append(all, key.(storage.EntryRange))
	}
	return all
}

// replacesAny reports whether j already deletes or rewrites one of the packs. A job reads only
// committed data, so a later task would otherwise find the same packs and store their entries
// twice.
func (j *maintenanceJob) replacesAny(packs []packRef) bool {
	for _, p := range packs {
		if _, ok := j.obsolete[string(p.key())]; ok {
			return true
		}
	}
	return false
}
