package manifest

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

// backupName is a hard link to the manifest. After 10,000 deletions, Badger replaces the manifest
// with a rewritten file that already includes the pending, unverified change. The link preserves
// the old manifest in case of a failure or crash.
const backupName = badger.ManifestFilename + ".backup"

// linkBackup points backupName at the current manifest. It does nothing if hard links are
// unsupported.
func linkBackup(dir string) error {
	manifest := filepath.Join(dir, badger.ManifestFilename)
	backup := filepath.Join(dir, backupName)
	currentInfo, err := os.Stat(manifest)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	backupInfo, backupErr := os.Stat(backup)
	switch {
	case err != nil:
		return err
	case backupErr == nil && os.SameFile(currentInfo, backupInfo):
		return nil
	case backupErr == nil:
		backupErr = os.Remove(backup)
	}
	if backupErr != nil && !errors.Is(backupErr, fs.ErrNotExist) {
		return backupErr
	}

	if os.Link(manifest, backup) != nil {
		return nil
	}
	return files.SyncDir(dir)
}

// Recover verifies the last manifest change if all tables that it removed still exist, because the
// process may have exited before the check. It reverts a change that loses data, and may append an
// empty change even if it reverts nothing. No process may have dir open.
//
// Badger panics when it reads a corrupt table, so Recover first passes the IDs of the tables that it
// needs to checkTables, and returns its error.
func Recover(dir string, checkTables func(ids []uint64) error) (reverted bool, err error) {
	manifest, err := os.OpenFile(filepath.Join(dir, badger.ManifestFilename), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, manifest.Close()) }()

	before, now, err := readManifest(manifest)
	if err != nil {
		return false, err
	}

	old, err := tablesBeforeRewrite(dir, manifest)
	if err != nil {
		return false, err
	}
	rewritten := len(before) == 0 && len(old) > 0 // the rewrite includes the unverified change
	if rewritten {
		before = old
	}

	if reverted, err = needsRevert(dir, before, now, rewritten, checkTables); err != nil {
		return false, err
	}
	if reverted {
		if err := appendChange(manifest, now, before); err != nil {
			return false, err
		}
		before, now = now, before
	}

	// Badger reuses the IDs above its highest live table. An empty change prevents the next Recover
	// from mistaking a new file for a table that the last change removed.
	if before.maxID() > now.maxID() {
		err = appendChange(manifest, now, now)
	}
	return reverted, err
}

// needsRevert reports whether the change from before to now is unverified and loses data.
func needsRevert(dir string, before, now tableSet, rewritten bool, checkTables func([]uint64) error) (bool, error) {
	inputs := before.without(now)
	outputs := now.without(before)
	if inputsExist, err := inputs.allFilesExist(dir); err != nil || !inputsExist {
		return false, err // inputs are truncated and deleted only after verification
	}

	outputsExist, err := outputs.allFilesExist(dir)
	if err != nil {
		return false, err
	}
	if rewritten && !outputsExist {
		return true, nil // Badger considered the change failed and deleted its outputs
	}
	if len(inputs) == 0 {
		return false, nil
	}

	// A corrupt output is no reason to revert, because the change may itself be a revert. Its inputs
	// would then lack keys.
	if err := checkTables(slices.Concat(inputs.ids(), outputs.ids())); err != nil {
		return false, err
	}

	err = verifyChange(dir, before, now, assumeIncomplete)
	if errors.Is(err, errDataLoss) {
		return true, nil
	}
	return false, err
}

// appendChange discards a torn last record, and then durably changes the manifest's table set.
func appendChange(manifest *os.File, from, to tableSet) error {
	end, err := manifest.Seek(fileHeaderBytes, io.SeekStart)
	for err == nil {
		if _, err = readChangeSet(manifest); err == nil {
			end, err = manifest.Seek(0, io.SeekCurrent)
		}
	}
	if !errors.Is(err, io.EOF) {
		return err
	}

	if err := manifest.Truncate(end); err != nil {
		return err
	}
	if _, err := manifest.Seek(end, io.SeekStart); err != nil {
		return err
	}
	return revertChange(manifest, to, from)
}

// ids returns the sorted table IDs.
func (t tableSet) ids() []uint64 { return slices.Sorted(maps.Keys(t)) }

// maxID returns the highest table ID, or 0 if t is empty.
func (t tableSet) maxID() (highest uint64) {
	for id := range t {
		highest = max(highest, id)
	}
	return highest
}

// tablesBeforeRewrite returns the tables in the backup manifest, or nil if no rewrite awaits
// verification.
func tablesBeforeRewrite(dir string, manifest *os.File) (before tableSet, err error) {
	backup, err := os.Open(filepath.Join(dir, backupName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer backup.Close()

	currentInfo, err := manifest.Stat()
	backupInfo, backupErr := backup.Stat()
	if err := errors.Join(err, backupErr); err != nil || os.SameFile(currentInfo, backupInfo) {
		return nil, err
	}

	_, before, err = readManifest(backup)
	return before, err
}

// allFilesExist reports whether every table has a non-empty file.
func (t tableSet) allFilesExist(dir string) (bool, error) {
	for id := range t {
		info, err := os.Stat(table.NewFilename(id, dir))

		// Badger truncates a table before it deletes the file, and a crash can come in between. A
		// revert must not add such a table to the manifest again.
		isEmpty := err == nil && info.Size() == 0
		if errors.Is(err, fs.ErrNotExist) || isEmpty {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}
