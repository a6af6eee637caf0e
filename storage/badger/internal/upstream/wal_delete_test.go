//go:build long && linux

package upstream

import (
	"errors"
	"fmt"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"
)

func TestWALDeleteErrorRestoresDeletedKey(t *testing.T) {
	dir := inChildProcess(t, func(dir string) {
		db := open(t, options(dir).WithSyncWrites(false).WithCompactL0OnClose(true))
		fillMemtable := func() {
			const size = 2 << 10
			for i := range db.Opts().MemTableSize / size {
				must(t, set(db, fmt.Sprint("filler", i), make([]byte, size)))
			}
		}

		// Badger truncates the WAL of a flushed memtable before unlinking it.
		failSyscall(t, unix.SYS_FTRUNCATE, 0, descriptor(t, dir, "00001.mem"))
		must(t, set(db, "key", []byte("deleted value")))
		fillMemtable()

		must(t, db.Update(func(txn *badger.Txn) error { return txn.Delete([]byte("key")) }))
		if _, err := get(db, "key"); !errors.Is(err, badger.ErrKeyNotFound) {
			t.Fatalf("Get after Delete: got error %v, want ErrKeyNotFound", err)
		}

		// Later transactions advance the read watermark, so that compaction drops the tombstone.
		fillMemtable()
		t.Logf("Close: %v", db.Close())
	})

	value, err := get(open(t, options(dir)), "key")
	expectDefect(t, string(value) == "deleted value", "Get: %q, error %v", value, err)
}
