package badger

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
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

// Errorf implements badger.Logger. Write failures are fatal.
func (l *failStop) Errorf(format string, v ...any) {
	line := strings.TrimSpace(fmt.Sprintf(format, v...))
	l.log.Error("badger", "line", line)
	switch compat.ParseMessage(slog.LevelError, format, v).Kind {
	case compat.ValueLogSyncFailed, compat.WriteFailed, compat.MemtableDeleteFailed:
		l.fail(line)
	case compat.FlushFailed:
		l.fail(line)
		// An embedded broker's process continues (ADR 35) and must be able to close the store.
		compat.ExitFlushLoop(l.db.Load())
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
		go compat.UnblockWriters(l.db.Load()) // who waits would keep the store from being closed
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
	if compat.ParseMessage(slog.LevelWarn, format, v).Kind == compat.ManifestUpdateFailed {
		l.fail(line)
	}
}

// Infof implements badger.Logger. What Badger finds worth telling is for those who look for
// something. Once something was not written, no file of the value log is given back: what was live
// in it may be nowhere else on the disk.
func (l *failStop) Infof(format string, v ...any) {
	l.log.Debug("badger", "line", strings.TrimSpace(fmt.Sprintf(format, v...)))
	e := compat.ParseMessage(slog.LevelInfo, format, v)
	if e.Kind != compat.GCRewriteStarted && e.Kind != compat.GCDeleteStarted {
		return
	}
	if err := l.err(); err != nil {
		panic(err)
	}
	if e.Kind == compat.GCRewriteStarted && l.rewrites != nil {
		l.rewrites(e.File)
	}
}

// everyStep is the level of what Badger tells of each step of each write.
const everyStep = slog.LevelDebug - 4

// Debugf implements badger.Logger.
func (l *failStop) Debugf(format string, v ...any) {
	if l.log.Enabled(context.Background(), everyStep) {
		l.log.Log(context.Background(), everyStep, "badger", "line", strings.TrimSpace(fmt.Sprintf(format, v...)))
	}
	if e := compat.ParseMessage(slog.LevelDebug, format, v); e.Kind == compat.TableStarted && l.tree != nil {
		l.tree.Begun(e.Keys)
	}
}
