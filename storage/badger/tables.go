package badger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/troupe-mq/troupe/storage/iosched"
)

// checkTables verifies the tables listed in the manifest and returns their highest version. Badger
// would skip a corrupt table, or panic on open or in a background goroutine. Tables hold only keys
// and small values, so the check is cheap. Unlisted tables are incomplete and ignored.
func checkTables(dir string, listed []uint64, progress *openProgress) (newest uint64, err error) {
	progress.startStep("verifying the table checksums", int64(len(listed)))
	for _, id := range listed {
		path := tableFile(dir, id)
		version, err := checkTable(path)
		if errors.Is(err, errTransient) {
			return 0, err
		}
		if err != nil {
			return 0, corruptFileErrorf("table "+filepath.Base(path), "%w", err)
		}

		newest = max(newest, version)
		progress.advance(1)
	}
	return newest, nil
}

// errTransient marks a read failure that does not indicate corruption.
var errTransient = errors.New("file is temporarily unreadable")

// readFile is like os.ReadFile but marks transient errors with errTransient.
func readFile(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	return data, classifyReadError(err)
}

// classifyReadError wraps err with errTransient if it was caused by resource exhaustion, an
// interrupt or missing permissions.
func classifyReadError(err error) error {
	for _, errno := range []error{
		syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EINTR, syscall.EACCES, syscall.EPERM,
	} {
		if errors.Is(err, errno) {
			return fmt.Errorf("%w: %w", errTransient, err)
		}
	}
	return err
}

func tableFile(dir string, id uint64) string { return filepath.Join(dir, fmt.Sprintf("%06d.sst", id)) }

// checkTable verifies a table's checksums and returns its highest version.
func checkTable(file string) (version uint64, err error) {
	data, err := readFile(file)
	if err != nil {
		return 0, err
	}

	id, _ := table.ParseFileID(filepath.Base(file))
	defer func() {
		if cause := recover(); cause != nil { // Badger's table reader panics on some corruption
			err = fmt.Errorf("%v", cause)
		}
	}()
	tableOptions := &table.Options{ChkMode: options.OnBlockRead, Compression: options.None}
	t, err := table.OpenInMemoryTable(data, id, tableOptions)
	if err != nil {
		return 0, err
	}
	return t.MaxVersion(), t.VerifyChecksum()
}

// CheckTables implements storage.TableChecker. It ignores errors for tables that a concurrent
// compaction has removed.
func (s *Store) CheckTables() (bytes int64, err error) {
	if err := s.acquireDB(); err != nil {
		return 0, err
	}
	defer s.releaseDB()

	for _, t := range s.db.Tables() {
		path := tableFile(s.options.Dir, t.ID)
		checkErr := s.io.Do(iosched.Scrub, int(t.OnDiskSize), func() error {
			_, err := checkTable(path)
			return err
		})

		if errors.Is(checkErr, errTransient) {
			continue
		}

		isThisTable := func(now badger.TableInfo) bool { return now.ID == t.ID }
		if checkErr != nil && slices.ContainsFunc(s.db.Tables(), isThisTable) {
			err = errors.Join(err, corruptFileErrorf("table "+filepath.Base(path), "%w", checkErr))
		}

		bytes += int64(t.OnDiskSize)
	}
	return bytes, err
}
