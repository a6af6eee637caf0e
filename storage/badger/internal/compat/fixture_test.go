//go:build unix

package compat

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// fixture is a Badger database without Troupe's workarounds. All values are stored in the value
// log, two per file. Close flushes the memtable, and no compaction runs in the background.
type fixture struct {
	t    *testing.T
	opts badger.Options
	db   *badger.DB

	mu     sync.Mutex
	events []Event
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t}
	f.must(Check())
	f.opts = badger.DefaultOptions(t.TempDir()).WithLogger(f).WithSyncWrites(true).WithNumCompactors(0).
		WithCompression(options.None).WithBlockCacheSize(0).WithMemTableSize(1 << 20).
		WithValueThreshold(32).WithValueLogFileSize(1 << 20).WithValueLogMaxEntries(1)
	return f
}

func (f *fixture) Errorf(format string, args ...any)   { f.record(slog.LevelError, format, args) }
func (f *fixture) Warningf(format string, args ...any) { f.record(slog.LevelWarn, format, args) }
func (f *fixture) Infof(format string, args ...any)    { f.record(slog.LevelInfo, format, args) }
func (f *fixture) Debugf(format string, args ...any)   { f.record(slog.LevelDebug, format, args) }

func (f *fixture) record(level slog.Level, format string, args []any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, ParseMessage(level, format, args))
}

func (f *fixture) logged(e Event) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.events, e)
}

// waitFor polls until Badger logs e or the timeout expires.
func (f *fixture) waitFor(e Event) {
	poll := time.Tick(time.Millisecond)
	for deadline := polltest.Deadline(); !f.logged(e) && time.Now().Before(deadline); {
		<-poll
	}
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) path(name string) string { return filepath.Join(f.opts.Dir, name) }

func (f *fixture) open() error {
	db, err := badger.Open(f.opts)
	if err == nil {
		f.db = db
		f.t.Cleanup(func() { _ = db.Close() })
	}
	return err
}

// openWith opens the database and commits each key in its own transaction.
func (f *fixture) openWith(keys ...string) {
	f.t.Helper()
	f.must(f.open())
	for _, key := range keys {
		f.must(f.put(key))
	}
}

func valueFor(key string) []byte { return bytes.Repeat([]byte(key), 64) }

func (f *fixture) put(key string) error {
	return f.db.Update(func(txn *badger.Txn) error { return txn.Set([]byte(key), valueFor(key)) })
}

func (f *fixture) get(key string) ([]byte, error) {
	txn := f.db.NewTransaction(false)
	defer txn.Discard()
	item, err := txn.Get([]byte(key))
	if err != nil {
		return nil, err
	}
	return item.ValueCopy(nil)
}

func (f *fixture) lost(key string) bool {
	value, _ := f.get(key)
	return !bytes.Equal(value, valueFor(key))
}

func (f *fixture) readFile(name string) []byte {
	data, err := os.ReadFile(f.path(name))
	f.must(err)
	return data
}

// corrupt increments one byte of a file in place.
func (f *fixture) corrupt(name string, offset int) {
	file, err := os.OpenFile(f.path(name), os.O_WRONLY, 0)
	f.must(err)
	defer file.Close()
	_, err = file.WriteAt([]byte{f.readFile(name)[offset] + 1}, int64(offset))
	f.must(err)
}

// corruptEntry invalidates the checksum of the entry for key in a value log or WAL file.
func (f *fixture) corruptEntry(name, key string) {
	f.corrupt(name, bytes.Index(f.readFile(name), []byte(key)))
}

// blockCreation prevents Badger from creating a file, even as root, until unblock is called.
func (f *fixture) blockCreation(name string) (unblock func()) {
	f.must(os.Mkdir(f.path(name), 0o700))
	return func() { f.must(os.Remove(f.path(name))) }
}

// openForCompaction stores a key in table 1 and reopens the database. The next Close compacts
// table 1 into table 2.
func (f *fixture) openForCompaction(key string) {
	f.openWith(key)
	f.must(f.db.Close())
	f.opts.CompactL0OnClose = true
	f.openWith()
}

// commitWithFailedSync commits while the value log mapping is misaligned, so that msync fails.
func (f *fixture) commitWithFailedSync() error {
	f.openWith()
	file := *fields.mmapFile.addr(valueLogFile(f.db, 1))
	aligned := file.Data
	defer func() { file.Data = aligned }()

	file.Data = aligned[1:]
	if file.Sync() == nil {
		f.t.Fatal("msync accepted a misaligned address")
	}

	return f.put("first")
}

// compactWithFailedManifestSync runs a compaction whose MANIFEST record is written but not synced.
func (f *fixture) compactWithFailedManifestSync() {
	f.openForCompaction("first")
	remove := InterceptManifestSync(f.opts.Dir, func(manifest *os.File) error {
		f.must(manifest.Close())
		return manifest.Sync()
	})
	defer remove()
	_ = f.db.Close() // fails because the MANIFEST is already closed
}

// closeWithFailedMemtableDelete flushes a memtable whose WAL file cannot be unlinked.
func (f *fixture) closeWithFailedMemtableDelete() error {
	f.openWith("first")
	f.must(os.Rename(f.path("00001.mem"), f.path("moved")))
	return f.db.Close()
}

// closeWithFailedFlush closes the database while the first attempt to flush the memtable fails.
func (f *fixture) closeWithFailedFlush() error {
	f.openWith("first")
	unblock := f.blockCreation("000001.sst")

	closed := make(chan error, 1)
	go func() { closed <- f.db.Close() }()
	f.waitFor(Event{Kind: FlushFailed})
	unblock()

	select {
	case err := <-closed:
		return err
	case <-time.After(polltest.HangTimeout):
		return os.ErrDeadlineExceeded
	}
}
