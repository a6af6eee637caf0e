package files

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
)

// After a failed sync, the kernel marks the pages clean but still serves them to readers. A
// restarted process would see a complete transaction and acknowledge it, only to lose it at the
// next power failure. Writeback of a killed process's dirty pages can fail in the same way,
// unreported. Rewriting the pages in place does not help, because ext4 still treats their blocks as
// unwritten. Recovery therefore evicts the files from the page cache and rereads them from disk.
// Any data that disappears was never acknowledged. See ADR 7.
//
// This is skipped if the FLOOR file records a clean close.

// DiscardUnsynced ensures that reads return only durable data for the files that are written in
// place: the memtable logs, the newest value log file, the manifest and extraFiles. All other files
// were synced before a manifest record or successor file was created.
//
// It is a no-op on in-memory file systems.
func DiscardUnsynced(dir string, extraFiles ...string) error {
	// No disk below such a file system could differ from its pages. They cannot be evicted either,
	// and the fallback copy would prevent a startup when the file system is full.
	if isMemoryFS(dir) {
		return nil
	}

	files, err := List(dir, "*.mem")
	if err != nil {
		return err
	}
	values, err := List(dir, "*.vlog")
	if err != nil {
		return err
	}
	for _, name := range append(extraFiles, badger.ManifestFilename) {
		files = append(files, filepath.Join(dir, name))
	}
	if n := len(values); n > 0 {
		files = append(files, values[n-1])
	}

	for _, path := range files {
		if err := discardUnsyncedFile(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("cannot determine durable store contents after unclean shutdown: %w", err)
		}
	}
	return SyncDir(dir)
}

func discardUnsyncedFile(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}

	// Sync before evicting, because the kernel does not evict dirty pages.
	if err = f.Sync(); err != nil {
		err = f.Sync() // the first sync reports errors from the previous process
	}
	if err == nil {
		err = punchDelallocExtents(f)
	}

	evicted := err == nil && evictFile(f)
	if err := errors.Join(err, f.Close()); err != nil || evicted {
		return err
	}
	return replaceWithCopy(path)
}

// replaceWithCopy replaces a file with a synced copy, which makes its visible contents durable. It
// is used if the pages cannot be evicted, for example because another process maps them.
func replaceWithCopy(path string) (err error) {
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, from.Close()) }()

	next := path + ".new"
	to, err := os.OpenFile(next, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}

	// Sync before the rename, or a power loss could replace acknowledged data with an incomplete copy.
	// DiscardUnsynced syncs the directory.
	if err := errors.Join(CopySparse(to, from), to.Sync(), to.Close()); err != nil {
		return errors.Join(err, os.Remove(next))
	}
	return os.Rename(next, path)
}

// CopySparse copies a file, leaving holes for chunks that are all zeros.
func CopySparse(to, from *os.File) error {
	info, err := from.Stat()
	if err != nil {
		return err
	}

	const chunkBytes = 1 << 20
	buffer, zeros := make([]byte, chunkBytes), make([]byte, chunkBytes)
	for at := int64(0); at < info.Size(); at += int64(len(buffer)) {
		n, err := from.ReadAt(buffer, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if string(buffer[:n]) == string(zeros[:n]) {
			continue
		}
		if _, err := to.WriteAt(buffer[:n], at); err != nil {
			return err
		}
	}

	return to.Truncate(info.Size())
}
