package compat

import (
	"os"
	"reflect"
	"runtime"
	"sync"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/ristretto/v2/z"
)

// UnblockWriters marks db as closed and wakes all goroutines that wait for a flush or a compaction,
// so that stalled writes fail. The caller must still close db. It acquires locks that Badger may
// hold while logging, so a logger must call it on a separate goroutine.
func UnblockWriters(db *badger.DB) {
	v := reflect.ValueOf(db)
	fields.isClosed.addr(v).Store(1)
	broadcast(*fields.flushCond.addr(v))
	level0 := fields.levels.value(fields.lc.value(v)).Index(0)
	broadcast(*fields.l0stall.addr(level0))
}

func broadcast(c *sync.Cond) {
	c.L.Lock()
	defer c.L.Unlock()
	c.Broadcast()
}

// ExitFlushLoop terminates Badger's flush goroutine, which otherwise retries a failed flush forever
// and blocks DB.Close. Only a logger that is handling [FlushFailed] may call it, and it does not
// return. It first drains the flush queue until db is closed; the queued memtables remain in their
// WAL files. db is nil if the database is still opening.
func ExitFlushLoop(db *badger.DB) {
	if db != nil {
		queue := writable(fields.flushChan.value(reflect.ValueOf(db)))
		for open := true; open; {
			_, open = queue.Recv()
		}
	}
	runtime.Goexit()
}

// ActiveMemtableLog returns the WAL file of the memtable that received the last write. No write may
// be in progress.
func ActiveMemtableLog(db *badger.DB) *os.File {
	memTable, _ := ActiveMappings(db)
	return memTable.Fd
}

// ActiveMappings returns the files of ActiveMemtableLog and ActiveValueLog with their mappings. No
// write may be in progress.
func ActiveMappings(db *badger.DB) (memTable, valueLog *z.MmapFile) {
	wal := fields.wal.value(fields.mt.value(reflect.ValueOf(db)))
	return *fields.mmapFile.addr(wal), activeValueLogMapping(db)
}

// SetManifestRewriteThreshold sets the number of table deletions after which Badger may rewrite the
// MANIFEST. It is for tests, which must call it before the first write.
func SetManifestRewriteThreshold(db *badger.DB, deletions int) {
	*fields.deletionsRewriteThreshold.addr(fields.manifest.value(reflect.ValueOf(db))) = deletions
}
