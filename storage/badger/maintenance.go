package badger

import (
	"bytes"
	"errors"
	"math"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
)

// Extent maintenance runs in a background job, so that writes never wait for a read. The job
// releases obsolete extents and copies loose entries into new extents. It does not modify Badger:
// the writer commits its result with a later transaction. Losing a result loses no data.
const (
	// The loose entries at the end of a log are packed once they reach packEntries or the size that
	// packThreshold returns.
	packEntries  = 256
	maxPackBytes = 128 << 10
	// totalTailBytes is the target for the loose entries of all logs. At half of a value log file,
	// entries are packed before GC reaches their file, and while it is still in the page cache.
	totalTailBytes = minValueLogBytes / 2

	// Limits of one job.
	maxJobBytes    = 8 << 20
	maxJobExtents  = 128
	maxJobReleases = 4096

	// packRetryInterval is the delay before a replica is packed again after a failure.
	packRetryInterval = time.Minute
	// jobWaitTimeout is the maximum time that Reclaim waits for a job, and thus delays a new write.
	jobWaitTimeout = time.Millisecond
)

// maintenanceState is owned by the writer. Open rebuilds the queues.
type maintenanceState struct {
	toPack    map[storage.ReplicaID]struct{}
	toRelease map[storage.ReplicaID]keyBounds
	retryAt   map[storage.ReplicaID]time.Time // see packRetryInterval
	job       *maintenanceJob                 // nil once its result is committed
	// releasedKeys are the index keys of released extents, queued for deletion.
	releasedKeys [][]byte
}

// keyBounds selects the extents that contain any entry from first to last, which are extent keys.
type keyBounds struct{ first, last []byte }

// maintenanceJob is owned by its goroutine until done is closed.
type maintenanceJob struct {
	done chan struct{}

	toPack    []replicaRecord
	packBytes int64                           // see packThreshold
	toRelease map[storage.ReplicaID]keyBounds // the job leaves the unprocessed part

	packed       []extentRef // durable, but not yet indexed
	failed       []storage.ReplicaID
	releasedKeys [][]byte
	hasBacklog   bool // the job reached a limit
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

// queueRelease schedules a search for obsolete extents among those that overlap entries.
func (s *Store) queueRelease(r storage.ReplicaID, entries span) {
	s.maintenance.addBounds(r, keyBounds{extentKey(r, entries, entries.from), extentKey(r, entries, entries.to-1)})
}

// queueReleaseAll is like queueRelease for all extents of a replica.
func (s *Store) queueReleaseAll(r storage.ReplicaID) {
	last := span{indexRange{generation: math.MaxUint32}, math.MaxUint32}
	s.maintenance.addBounds(r, keyBounds{extentKey(r, span{}, 0), extentKey(r, last, math.MaxUint64)})
}

func (m *maintenanceState) addBounds(r storage.ReplicaID, b keyBounds) {
	queued, ok := m.toRelease[r]
	if ok && bytes.Compare(queued.first, b.first) < 0 {
		b.first = queued.first
	}
	if ok && bytes.Compare(queued.last, b.last) > 0 {
		b.last = queued.last
	}
	m.toRelease[r] = b
}

// packThreshold returns the size in bytes at which a log's loose tail is packed. It decreases above
// 256 replicas, but not below the size that limits the padding of an extent to 1/8.
func (s *Store) packThreshold() int64 {
	return min(max(totalTailBytes/int64(max(len(s.records), 1)), minDirectBytes), maxPackBytes)
}

// packableRanges returns the loose entries of the current log, except for a tail below packBytes.
func (r *replicaRecord) packableRanges(packBytes int64) []indexRange {
	log := r.logRange(r.State.Generation)
	loose := r.looseWithin(log)
	if n := len(loose); n > 0 && loose[n-1].to == log.to && loose[n-1].count() < packEntries &&
		r.looseBytes < packBytes {
		return loose[:n-1]
	}
	return loose
}

// queuePacking adds a replica to the packing queue or removes it, according to its durable record.
func (s *Store) queuePacking(r storage.ReplicaID, h replicaRecord) {
	m := &s.maintenance
	if at, ok := m.retryAt[r]; ok && h.Known && time.Now().Before(at) {
		delete(m.toPack, r)
		return
	}
	delete(m.retryAt, r)
	if s.extents.writable.Load() && !h.Suspect && len(h.packableRanges(s.packThreshold())) > 0 {
		m.toPack[r] = struct{}{}
	} else {
		delete(m.toPack, r)
	}
}

// startMaintenance starts a job if work is queued and the previous result is committed.
func (s *Store) startMaintenance() {
	m := &s.maintenance
	if m.job != nil || s.floor == nil || len(m.releasedKeys) >= maxJobReleases {
		return
	}
	// Badger may free the originals only after all loose entries are copied.
	pack := len(m.toPack) > 0 && s.spareBytes() > s.sizes.loose+maxJobBytes
	if !pack && len(m.toRelease) == 0 {
		return
	}
	j := &maintenanceJob{done: make(chan struct{}), packBytes: s.packThreshold(), toRelease: m.toRelease}
	for r := range m.toPack { // the random order prevents starvation
		if !pack || len(j.toPack) == maxJobExtents {
			break
		}
		j.toPack = append(j.toPack, s.records[r])
	}
	started := s.reclaim.goUnlessClosing(s.options.Fatal, func() {
		s.releaseExtents(j)
		s.packLooseEntries(j)
		close(j.done)
		if j.hasBacklog {
			s.cleanupPending.Store(true)
		}
	})
	if started {
		m.job, m.toRelease = j, make(map[storage.ReplicaID]keyBounds)
	}
}

// releaseExtents releases the selected extents that the durable replica record does not use. The
// extents of a suspect replica are retained until it is removed.
func (s *Store) releaseExtents(j *maintenanceJob) {
	var obsolete []extent.Location
	for r, bounds := range j.toRelease {
		if len(obsolete) == maxJobReleases {
			break
		}
		delete(j.toRelease, r)
		s.mu.RLock()
		h, version := s.lookupRecord(r), s.version
		s.mu.RUnlock()
		if !h.Removed && (!h.Known || h.Suspect) {
			continue
		}
		// Reading at the record's version hides newer extents, which the record does not list. The
		// scan fails only after a fatal write error.
		_ = s.view(version, func(txn *badger.Txn) error {
			return scanKeys(txn, replicaKey('E', r), bounds.first, func(item *badger.Item) bool {
				if len(obsolete) == maxJobReleases {
					j.toRelease[r] = keyBounds{item.KeyCopy(nil), bounds.last}
					return false
				}
				x, err := decodeExtentRef(item)
				if _, live := h.spanOf(x.span); err == nil && !live {
					obsolete, j.releasedKeys = append(obsolete, x.at), append(j.releasedKeys, x.key())
				}
				return bytes.Compare(item.Key(), bounds.last) < 0
			})
		})
	}
	s.extents.dir.Release(obsolete)
}

// packLooseEntries copies loose entries to extents. After a failure, the entries remain loose.
func (s *Store) packLooseEntries(j *maintenanceJob) {
	var batch extentBatch
	budget := int64(maxJobBytes)
	for _, h := range j.toPack {
		err := s.collectLooseEntries(h, j.packBytes, &batch, &budget)
		if err != nil && !errors.Is(err, storage.ErrOutOfRange) && !errors.Is(err, storage.ErrNotFound) {
			s.options.Logger.Warn("cannot read log entries for packing; retrying later",
				"replica", h.State.Replica, "error", err)
			j.failed = append(j.failed, h.State.Replica)
		}
	}
	j.hasBacklog = budget <= 0 || len(batch.refs) >= maxJobExtents || len(j.toRelease) > 0
	var err error
	if j.packed, err = batch.write(s.extents.packed); err != nil {
		s.options.Logger.Warn("cannot write packed log entries; retrying later", "error", err)
		for _, h := range j.toPack {
			j.failed = append(j.failed, h.State.Replica)
		}
	}
}

// collectLooseEntries adds packable entries to batch. The log may have changed since h was copied;
// applyMaintenance detects that.
func (s *Store) collectLooseEntries(h replicaRecord, packBytes int64, batch *extentBatch, budget *int64) error {
	r := h.State.Replica
	for _, loose := range h.packableRanges(packBytes) {
		for loose.count() > 0 && *budget > 0 && len(batch.refs) < maxJobExtents {
			entries, err := s.Entries(r, loose.from, min(loose.to, loose.from+maxExtentEntries), maxExtentBytes)
			if err != nil {
				return err
			}
			batch.add(r, loose.generation, h.epoch, entries, false)
			loose.from += uint64(len(entries))
			*budget -= encodedBytes(entries)
		}
	}
	return nil
}

// applyMaintenance adds the result of a finished job to updates, and returns the extents to index.
// It discards extents whose entries may have been replaced during the job.
func (s *Store) applyMaintenance(updates replicaUpdates) (refs []extentRef) {
	m := &s.maintenance
	j := m.job
	if !j.isDone() {
		return nil
	}
	m.job, m.releasedKeys = nil, append(m.releasedKeys, j.releasedKeys...)
	for r, bounds := range j.toRelease {
		m.addBounds(r, bounds)
	}
	for _, r := range j.failed {
		m.retryAt[r] = time.Now().Add(packRetryInterval)
		s.queuePacking(r, s.records[r])
	}
	for _, x := range j.packed {
		h := s.recordAfter(updates, x.replica)
		live := x.intersect(h.logRange(x.generation))
		if h.Suspect || h.epoch != x.epoch || live.count() == 0 {
			s.extents.dir.Release([]extent.Location{x.at})
			continue
		}
		s.updateFor(updates, x.replica).after.addSpan(live)
		refs = append(refs, x)
	}
	return refs
}

// deleteReleasedKeys adds up to limit deletions to txn and returns their number.
func (m *maintenanceState) deleteReleasedKeys(txn *badger.Txn, limit int) (int, error) {
	n := min(limit, len(m.releasedKeys))
	for _, key := range m.releasedKeys[:n] {
		if err := txn.Delete(key); err != nil {
			return 0, err
		}
	}
	m.releasedKeys = m.releasedKeys[n:]
	return n, nil
}
