package wal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

const (
	// unreplayedPrefix starts the names of former segments that hold writes of suspect replicas, and of
	// the marker files.
	unreplayedPrefix = "unreplayed-"
	// markerFormat names an empty file after a replica and its badger.SkippedWrites.
	markerFormat = unreplayedPrefix + "replica-%d-version-%d-appends-%d"
)

// markSkipped durably records which replicas the replay will skip. It must precede the replay, after
// which a replica that becomes readable again would appear complete (invariant 6).
func (s *Store) markSkipped(l *recoveredLog) error {
	suspect := s.SuspectReplicas()
	if len(suspect) == 0 {
		return nil
	}

	skipped := make(map[storage.ReplicaID]badger.SkippedWrites)
	for _, r := range l.records {
		w, err := r.load()
		if err != nil {
			return fmt.Errorf("read record %d: %w", r.number, err)
		}

		for _, a := range w.appends {
			if id := a.State.Replica; suspect[id] != nil {
				skipped[id] = badger.SkippedWrites{Appends: skipped[id].Appends + 1, Version: r.number}
			}
		}
	}

	for r, w := range skipped {
		name := fmt.Sprintf(markerFormat, r, w.Version, w.Appends)
		if err := os.WriteFile(filepath.Join(s.dir, name), nil, 0o600); err != nil {
			return err
		}
	}
	return files.SyncDir(s.dir)
}

// Skipped implements badger.WAL.
func (l *recoveredLog) Skipped() (map[storage.ReplicaID]badger.SkippedWrites, error) {
	paths, err := files.List(l.dir, unreplayedPrefix+"*")
	skipped := make(map[storage.ReplicaID]badger.SkippedWrites)
	for _, path := range paths {
		var r storage.ReplicaID
		var w badger.SkippedWrites
		_, parseErr := fmt.Sscanf(filepath.Base(path), markerFormat, &r, &w.Version, &w.Appends)
		// A replay that resumes after a crash creates another marker, for the remaining appends.
		if parseErr == nil && w.Appends > skipped[r].Appends {
			skipped[r] = w
		}
	}
	return skipped, err
}

// retainUnreplayed renames the segments if they may hold writes of suspect replicas. Replay skips these
// writes, so reusing the segments could destroy their only copy (invariant 24). All other writes must
// have been flushed.
func (s *Store) retainUnreplayed() error {
	if !s.mayHoldSuspectWrites() {
		return nil
	}

	earlier, err := files.List(s.dir, unreplayedPrefix+"*")
	if err != nil {
		return err
	}
	for _, name := range segmentNames {
		retained := fmt.Sprintf("%s%d-%s", unreplayedPrefix, len(earlier), name) // unique until all are erased
		err := os.Rename(filepath.Join(s.dir, name), filepath.Join(s.dir, retained))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return files.SyncDir(s.dir)
}

// mayHoldSuspectWrites reports whether a replica is suspect, and the segments hold one of its writes
// or are unreadable.
func (s *Store) mayHoldSuspectWrites() bool {
	suspect := s.SuspectReplicas()
	if len(suspect) == 0 {
		return false
	}

	found := false
	isSuspect := func(a storage.Append) bool { return suspect[a.State.Replica] != nil }
	_, err := scanSegments(s.dir, func(_ record, body []byte) {
		w, _ := decodeBatch(body) // salvage cannot use an invalid record either
		found = found || slices.ContainsFunc(w.appends, isSuspect)
	})
	return found || err != nil
}

// eraseUnreplayed deletes the retained segments and the markers once no replica is suspect.
func (s *Store) eraseUnreplayed() error {
	if len(s.SuspectReplicas()) > 0 {
		return nil
	}

	paths, err := files.List(s.dir, unreplayedPrefix+"*")
	for _, path := range paths {
		err = errors.Join(err, os.Remove(path), files.SyncDir(s.dir))
	}
	return err
}

// OpenDamaged is like badger.OpenDamaged, and includes the intact records of all current and retained
// segments. onRead is called with the size of each read from the data files.
func OpenDamaged(dir string, onRead func(bytes int)) (*badger.DamagedStore, error) {
	return badger.OpenDamaged(badger.DamagedOptions{
		Dir:        dir,
		OnRead:     onRead,
		WAL:        &recoveredLog{dir: dir},
		WALRecords: func() ([]badger.WALRecord, error) { return readIntactRecords(dir) },
	})
}

// readIntactRecords returns the records in the current and retained segments, in order.
func readIntactRecords(dir string) ([]badger.WALRecord, error) {
	paths, err := files.List(dir, "*wal-?.log")
	if err != nil {
		return nil, err
	}

	segments := make([][]byte, len(paths))
	var salt uint64 // for segments with a damaged header
	for i, path := range paths {
		if segments[i], err = badger.ReadDamagedFile(path); err != nil {
			return nil, err
		}
		salt = cmp.Or(salt, saltOf(segments[i]))
	}

	var all []badger.WALRecord
	for _, b := range segments {
		// The scan cannot fail, and its bodies remain valid, because the segment is in memory.
		_ = readerOf(b).scan(cmp.Or(saltOf(b), salt), func(r record, body []byte) {
			// If no header provides the salt, client data could be mistaken for a record.
			if w, err := decodeBatch(body); err == nil && salt != 0 {
				staged := make([][]badger.StagedPack, len(w.appends))
				copy(staged, w.staged)
				all = append(all, badger.WALRecord{Version: r.number, Appends: w.appends, Staged: staged})
			}
		})
	}

	slices.SortFunc(all, func(a, b badger.WALRecord) int { return cmp.Compare(a.Version, b.Version) })
	return all, nil
}
