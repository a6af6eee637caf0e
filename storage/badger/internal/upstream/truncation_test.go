//go:build long && linux

package upstream

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

func TestOpenDiscardsValidWALEntries(t *testing.T) {
	// The process exits without Close, so the keys are only in the WAL.
	dir := inChildProcess(t, func(dir string) {
		db := open(t, options(dir))
		must(t, set(db, "first", []byte("value")))
		must(t, set(db, "second", []byte("value")))
	})
	corruptEntry(t, dir, "00001.mem", "first")

	_, err := get(open(t, options(dir)), "second")
	expectDefect(t, errors.Is(err, badger.ErrKeyNotFound), "Get: %v", err)
}

func TestOpenDiscardsValidValueLogEntries(t *testing.T) {
	dir := t.TempDir()
	writeAndClose(t, dir, "first", "second")
	corruptEntry(t, dir, "000001.vlog", "first")

	open(t, options(dir))
	info, err := os.Stat(filepath.Join(dir, "000001.vlog"))
	must(t, err)
	expectDefect(t, info.Size() < int64(len(largeValue)), "value log: %d bytes", info.Size())
}

func TestOpenDiscardsValidManifestRecords(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, badger.ManifestFilename)
	writeAndClose(t, dir)
	empty, err := os.ReadFile(path)
	must(t, err)
	writeAndClose(t, dir, "first")
	writeAndClose(t, dir, "second")

	// Change the length of the first table's record so that it ends after the file.
	data, err := os.ReadFile(path)
	must(t, err)
	binary.BigEndian.PutUint32(data[len(empty):], uint32(len(data)))
	must(t, os.WriteFile(path, data, 0o600))

	open(t, options(dir))
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	must(t, err)
	expectDefect(t, len(tables) == 0, "table files: %d of 2", len(tables))
}
