package badger

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/manifest"
)

// failStop is Badger's logger. Badger 4.9.6 logs a failed sync of the value log and goes on to
// acknowledge the write; the line is logged before the acknowledgement, so it is here that the
// process ends.
type failStop struct {
	log    *slog.Logger
	fatal  func(error)
	failed atomic.Pointer[error]     // the first of the failures
	db     atomic.Pointer[badger.DB] // nil until it is open
	loaded atomic.Bool               // nothing is read any more that opening the store takes
	tree   *manifest.Watch           // is told of the tables that compactions write
	// rewrites is asked before a file of the value log is rewritten, and panics if it must not be; nil
	// allows all
	rewrites func(file uint32)
}

// fatalLines are what Badger 4.9.6 logs where something was not written (value.go, db.go), the
// beginning of each; and where the log of a memtable that is in a table now could not be deleted
// (memtable.go). It would be read again by the next start, long after, and bring back keys whose
// deletion is forgotten and whose values are gone. If the process ends at once, nothing is
// forgotten yet.
var fatalLines = []string{
	"Error while curlf sync", "writeRequests:", notFlushed, "While trying to flush memtable",
	"while deleting file",
}

// notFlushed is logged by the goroutine that does nothing else, and that tries it again for ever.
// Where the process lives on (see docs/adr/0035) the store could never be closed: so with that line
// the goroutine flushes nothing more.
const notFlushed = "error flushing memtable to disk"

// Errorf implements badger.Logger.
func (l *failStop) Errorf(format string, v ...any) {
	line := strings.TrimSpace(fmt.Sprintf(format, v...))
	l.log.Error("badger", "line", line)
	for _, f := range fatalLines {
		if strings.HasPrefix(line, f) {
			l.fail(line)
			if f == notFlushed {
				if db := l.db.Load(); db != nil {
					files.DropFlushes(db)
				}
				runtime.Goexit()
			}
			return
		}
	}
}

// flushLeft has what a crash left in the logs of memtables written to tables, if these are more
// than wait for that at a time: amid opening, Badger would wait until there is room for all, and if
// one cannot be written, for ever.
func (o *Options) flushLeft(log *failStop) error {
	left, err := files.List(o.Dir, "*.mem")
	if err != nil || o.looks || len(left) <= fullMemtables+1 { // one of them is being written at once
		return err
	}
	db, err := badger.OpenManaged(o.badger(log).WithNumMemtables(len(left)))
	if err != nil {
		return err
	}
	err = db.Close()
	return cmp.Or(log.err(), err)
}

// fail ends the process over what was not written.
func (l *failStop) fail(line string) {
	err := fmt.Errorf("storage/badger: Badger could not write: %s", line)
	if l.failed.CompareAndSwap(nil, &err) && l.loaded.Load() {
		go files.EndWaits(l.db.Load()) // who waits would keep the store from being closed
	}
	l.fatal(err)
}

// err returns the first failure to write.
func (l *failStop) err() error {
	if err := l.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// Warningf implements badger.Logger. A compaction that fails is tried again, but not if it was the
// list of the tables that could not be written: what was appended to it may be half there.
func (l *failStop) Warningf(format string, v ...any) {
	line := strings.TrimSpace(fmt.Sprintf(format, v...))
	l.log.Warn("badger", "line", line)
	if strings.Contains(line, "LOG Compact FAILED") && strings.Contains(line, badger.ManifestFilename+": ") {
		l.fail(line)
	}
}

// Infof implements badger.Logger. What Badger finds worth telling is for those who look for
// something. Once something was not written, no file of the value log is given back: what was live
// in it may be nowhere else on the disk.
func (l *failStop) Infof(format string, v ...any) {
	l.log.Debug("badger", "line", strings.TrimSpace(fmt.Sprintf(format, v...)))
	if format != rewriting && format != removing {
		return
	}
	if err := l.err(); err != nil {
		panic(err)
	}
	if format == rewriting && l.rewrites != nil {
		l.rewrites(v[0].(uint32))
	}
}

// tableBegun is what Badger 4.9.6 logs before it writes a table of a compaction: the compactor's
// number, how many keys are in the table, and more.
const tableBegun = "[%d] LOG Compact. Added %d keys."

// everyStep is the level of what Badger tells of each step of each write.
const everyStep = slog.LevelDebug - 4

// Debugf implements badger.Logger.
func (l *failStop) Debugf(format string, v ...any) {
	if l.log.Enabled(context.Background(), everyStep) {
		l.log.Log(context.Background(), everyStep, "badger", "line", strings.TrimSpace(fmt.Sprintf(format, v...)))
	}
	if l.tree == nil || !strings.HasPrefix(format, tableBegun) {
		return
	}
	if keys, ok := v[1].(uint64); ok && keys > 0 {
		l.tree.Begun(keys)
	}
}
