package badger

import (
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/vlog"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// Relocation empties a sparse value log file. A maintenance job reads its remaining values, and an
// ordinary transaction writes them again. The file is deleted like any other, when all its values
// have been released, so a value that cannot be relocated retains it.

// maxRelocations is the maximum number of files that are queued for relocation.
const maxRelocations = 16

// relocatedValue is a copy of a value log entry.
type relocatedValue struct {
	files.Entry
	from vlog.Value
}

// requestRelocations passes the sparse files to the writer.
func (s *Store) requestRelocations(now time.Time) {
	r := &s.reclaim

	// Each iteration reserves a slot, which its task releases. The reservation that ends the loop
	// is unused, and is released below.
	for r.activeRelocations.Add(1) <= maxRelocations {
		file, live := r.space.NextSparse(now)
		if len(live) == 0 {
			break
		}

		r.relocations <- func(j *maintenanceJob) bool {
			live = s.readForRelocation(j, file, live)
			if len(live) == 0 {
				r.activeRelocations.Add(-1)
			}
			return len(live) == 0
		}
		s.cleanupPending.Store(true)
	}
	r.activeRelocations.Add(-1)
}

// readForRelocation adds the entries in live to j until it is full, and returns the ranges for the next
// job. It abandons the file after an error, or if the disk is nearly full.
func (s *Store) readForRelocation(j *maintenanceJob, file uint32, live []vlog.Range) []vlog.Range {
	for len(live) > 0 && !j.isFull() {
		var e files.Entry
		next := &live[0]
		err := s.io.Do(iosched.Maintenance, int(next.To-next.From), func() (err error) {
			e, err = files.ReadEntryAt(files.ValueLogPath(s.options.Dir, file), int64(next.From), int64(next.To))
			return err
		})
		if err != nil {
			// The value may have been freed in the meantime. Reads and the scrub report corruption.
			s.options.Logger.Debug("postponing the relocation of a value log file", "file", file, "error", err)
			return nil
		}

		if !s.hasSpaceFor(2 * (j.bytes + int64(e.Bytes))) {
			return nil
		}

		at := vlog.Range{From: next.From, To: next.From + uint32(e.Bytes)}
		from := vlog.Value{File: file, Range: at, Version: e.Version}
		j.relocated = append(j.relocated, relocatedValue{Entry: e, from: from})
		j.bytes += int64(e.Bytes)

		next.From = at.To
		if next.From == next.To {
			live = live[1:]
		}
	}
	return live
}

// planRelocations returns the values that the next transaction may relocate. It adds the replicas of
// the packs to updates, because a pack must not be newer than its replica record. The keys of suspect
// replicas are skipped, because their versions can be evidence of lost writes.
func (s *Store) planRelocations(updates replicaUpdates, values []relocatedValue) (allowed []relocatedValue) {
	for _, v := range values {
		kind := v.Key[0]
		if (kind == 'L' || kind == 'H') && s.lookupRecord(parseReplica(v.Key)).Suspect {
			continue
		}

		if kind == 'L' {
			s.updateFor(updates, parseReplica(v.Key))
		}
		allowed = append(allowed, v)
	}
	return allowed
}

// putRelocated writes the values whose keys still refer to them. It must follow all other changes to
// txn, which it would otherwise not detect.
func (s *Store) putRelocated(txn *badger.Txn, values []relocatedValue) error {
	for _, v := range values {
		if item, err := txn.Get(v.Key); err != nil || locateValue(item) != v.from {
			continue
		}

		if err := s.setValue(txn, v.Key, v.Value); err != nil {
			return err
		}
		s.releaseOnCommit(v.from)
	}
	return nil
}
