package files

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/troupe-mq/troupe/storage/dirsync"
)

// List returns the files in dir that match pattern, sorted by file number (oldest first). Unlike
// filepath.Glob, it returns an error for an unreadable directory, which must not be mistaken for an
// empty store.
func List(dir, pattern string) (paths []string, err error) {
	all, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}

	for _, f := range all {
		if ok, _ := filepath.Match(pattern, f.Name()); ok { // fails only for a bad pattern
			paths = append(paths, filepath.Join(dir, f.Name()))
		}
	}

	slices.SortStableFunc(paths, func(a, b string) int { return cmp.Compare(Number(a), Number(b)) })
	return paths, nil
}

// Newest returns the highest-numbered matching file, or "" if none matches or dir is unreadable.
func Newest(dir, pattern string) string {
	files, _ := List(dir, pattern)
	if len(files) == 0 {
		return ""
	}
	return files[len(files)-1]
}

// SizeOf returns the allocated bytes of the matching files. Badger's files are sparse, so this
// differs from their length.
func SizeOf(dir, pattern string) (n int64) {
	files, _ := List(dir, pattern)
	for _, f := range files {
		n += AllocatedBytes(f)
	}
	return n
}

// ListValueLogs returns the lengths of the value-log files by number.
func ListValueLogs(dir string) (map[uint32]int64, error) {
	files, err := List(dir, "*.vlog")
	if err != nil {
		return nil, err
	}

	lengths := make(map[uint32]int64)
	for _, f := range files {
		info, err := os.Stat(f)
		if errors.Is(err, os.ErrNotExist) {
			continue // deleted concurrently
		}
		if err != nil {
			return nil, err
		}
		lengths[Number(f)] = info.Size()
	}
	return lengths, nil
}

// ValueLogs is like ListValueLogs but returns nil on error.
func ValueLogs(dir string) map[uint32]int64 {
	lengths, _ := ListValueLogs(dir)
	return lengths
}

// Number returns N of ".../N.ext".
func Number(path string) (n uint32) {
	for _, c := range filepath.Base(path) {
		if c < '0' || c > '9' {
			break
		}
		n = 10*n + uint32(c-'0')
	}
	return n
}

// SyncDir makes the directory entries of dir durable.
func SyncDir(dir string) error { return dirsync.Entries(dir) }
