package badger

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"syscall"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// On open, Badger truncates the newest value log file at the first invalid entry. That entry may be
// a torn write, but it may also be corruption that precedes intact values (invariant 24). The store
// therefore retains the file, and lets the index decide: no key refers to a torn write or needs a
// dead value, and a live entry that cannot be read is treated like damage at the end of a log.

// unverifiedSuffix is the extension of an empty marker file. While it exists, Open reads all live
// entries in the value log file with the same number.
const unverifiedSuffix = ".unverified"

func unverifiedMarkerPath(dir string, file uint32) string {
	return filepath.Join(dir, fmt.Sprintf("%06d%s", file, unverifiedSuffix))
}

// protectNewestValueLog gives the newest value log file an empty successor if Badger would otherwise
// truncate any nonzero byte, or scan an unreadable sector, which would crash the process.
func (o *Options) protectNewestValueLog(closedCleanly bool) error {
	dir := o.Dir
	logs, err := files.List(dir, "*.vlog")
	if err != nil || len(logs) == 0 {
		return err
	}

	newest := logs[len(logs)-1]
	end, written, err := files.ReadableUpTo(newest)

	// Badger reads the header of every file, so a successor cannot hide an unreadable first sector.
	hasBadSector := errors.Is(err, syscall.EIO) && end >= logHeaderBytes && !o.canRetry
	if err != nil && !hasBadSector {
		return fileReadError(newest, err)
	}

	number := files.Number(newest)
	// The successor hides the file from the next call, so it is created last.
	if hasBadSector || (!closedCleanly && mayLackIndexedValues(dir, number, end, written)) {
		if err := replaceFile(unverifiedMarkerPath(dir, number), nil); err != nil {
			return err
		}
	}

	if written == end && !hasBadSector {
		return nil
	}
	if !closedCleanly && !hasBadSector {
		// Remove the preallocated zeros. The last entry's checksum can end in zeros too.
		if err := shrinkFile(newest, written+crc32.Size); err != nil {
			return err
		}
	}
	return replaceFile(files.ValueLogPath(dir, number+1), make([]byte, logHeaderBytes))
}

// mayLackIndexedValues reports whether a key may refer to a value after the valid entries of the
// newest value log file, given the results of files.ReadableUpTo. Badger indexes values in the order
// in which it writes them, so the newest memtable log usually proves that the rest is a torn write.
func mayLackIndexedValues(dir string, file uint32, end, written int64) bool {
	var last compat.ValuePointer
	if data, err := os.ReadFile(files.Newest(dir, "*.mem")); err == nil { // checkMemTables reports errors
		last = scanMemtableLog(data).lastValue
	}

	// A memtable log without value pointers proves nothing, so any data after the valid entries
	// might be indexed.
	if last.File == 0 {
		return written > end
	}
	lastEnd := int64(last.Offset) + int64(last.Length)
	return last.File > file || (last.File == file && lastEnd > end)
}

// shrinkFile durably truncates a file that is longer than maxBytes.
func shrinkFile(path string, maxBytes int64) error {
	info, err := os.Stat(path)
	if err != nil || info.Size() <= maxBytes {
		return err
	}

	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(maxBytes), f.Sync(), f.Close())
}

// unverifiedFiles holds the live entries of each marked value log file, by file number and replica.
type unverifiedFiles map[uint32]map[storage.ReplicaID][]indexRange

func listUnverifiedFiles(dir string) (unverifiedFiles, error) {
	markers, err := files.List(dir, "*"+unverifiedSuffix)
	u := make(unverifiedFiles)
	for _, path := range markers {
		u[files.Number(path)] = make(map[storage.ReplicaID][]indexRange)
	}
	return u, err
}

// addPack records the live entries of a pack if its value is in a marked file.
func (u unverifiedFiles) addPack(item *badger.Item, live indexRange) {
	if len(u) == 0 {
		return
	}
	if p, ok := compat.ValuePointerOf(item); ok && u[p.File] != nil {
		r := parseReplica(item.Key())
		u[p.File][r] = append(u[p.File][r], live)
	}
}

// checkUnverifiedFiles reads the live entries in the marked files. A marker remains while a suspect
// replica has entries in its file, so that a restart reaches the same result. Replica records and
// checkpoints are verified on every open.
func (l *loader) checkUnverifiedFiles() error {
	for file, replicas := range l.unverified {
		l.options.progress.startStep(fmt.Sprintf("verifying value log file %06d", file), int64(len(replicas)))
		verified := true
		for r, ranges := range replicas {
			l.options.progress.advance(1)
			if err := l.checkRanges(r, ranges...); err != nil {
				return err
			}
			verified = verified && !l.records[r].Suspect
		}

		if !verified {
			continue
		}
		if err := os.Remove(unverifiedMarkerPath(l.options.Dir, file)); err != nil {
			return err
		}
	}
	return nil
}
