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

// unreplayedPrefix starts the names of former segments that hold writes of suspect replicas.
const unreplayedPrefix = "unreplayed-"

// retainUnreplayed renames the segments if they hold writes of suspect replicas. Replay skips these
// writes, so reusing the segments could destroy their only copy (invariant 24). All other writes must
// have been flushed.
func (s *Store) retainUnreplayed() error {
	suspect := s.SuspectReplicas()
	if len(suspect) == 0 {
		return nil
	}
	records, err := readIntactRecords(s.dir, "wal-?.log")
	isSuspect := func(a storage.Append) bool { return suspect[a.State.Replica] != nil }
	i := slices.IndexFunc(records, func(r badger.WALRecord) bool { return slices.ContainsFunc(r.Appends, isSuspect) })
	if err != nil || i < 0 {
		return err
	}
	for _, name := range segmentNames {
		retained := fmt.Sprintf("%s%d-%s", unreplayedPrefix, records[i].Version, name)
		err := os.Rename(filepath.Join(s.dir, name), filepath.Join(s.dir, retained))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return files.SyncDir(s.dir)
}

// RetainedVersions implements badger.WAL.
func (l *recoveredLog) RetainedVersions() (map[storage.ReplicaID]uint64, error) {
	records, err := readIntactRecords(l.dir, unreplayedPrefix+"*")
	versions := make(map[storage.ReplicaID]uint64)
	for _, r := range records {
		for _, a := range r.Appends {
			versions[a.State.Replica] = r.Version
		}
	}
	return versions, err
}

// eraseUnreplayed deletes the retained segments once no replica is suspect.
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
		Dir: dir, OnRead: onRead, WAL: &recoveredLog{dir: dir},
		WALRecords: func() ([]badger.WALRecord, error) { return readIntactRecords(dir, "*wal-?.log") },
	})
}

// readIntactRecords returns the records in the matching segments, in order.
func readIntactRecords(dir, pattern string) (all []badger.WALRecord, _ error) {
	paths, err := files.List(dir, pattern)
	if err != nil {
		return nil, err
	}
	segments, salt := make([][]byte, len(paths)), uint64(0)
	for i, path := range paths {
		if segments[i], err = badger.ReadDamagedFile(path); err != nil {
			return nil, err
		}
		salt = cmp.Or(salt, saltOf(segments[i]))
	}
	for _, b := range segments {
		for _, r := range scanRecords(b, cmp.Or(saltOf(b), salt)) {
			if w, err := decodeBatch(r.body); err == nil && salt != 0 {
				staged := make([][]badger.StagedPack, len(w.appends))
				copy(staged, w.staged)
				all = append(all, badger.WALRecord{Version: r.number, Appends: w.appends, Staged: staged})
			}
		}
	}
	slices.SortFunc(all, func(a, b badger.WALRecord) int { return cmp.Compare(a.Version, b.Version) })
	return all, nil
}
