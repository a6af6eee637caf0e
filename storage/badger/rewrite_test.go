package badger

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// gcFixture is a store in which tests can force value log GC and pause Badger at any log message.
type gcFixture struct {
	*Store
	generator *logGenerator
	first     string // first value log file
}

func newGCFixture(t *testing.T, fatal func(error), hook logHook) *gcFixture {
	t.Helper()
	dir := t.TempDir()
	o := testOptions(t, dir)
	o.Fatal, o.Logger = fatal, slog.New(hook)
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return &gcFixture{Store: s, generator: newLogGenerator(1, 1<<40, 1<<20), first: valueLogFile(t, dir)}
}

// hasRotated reports whether Badger has started a second value log file.
func (f *gcFixture) hasRotated() bool { return files.Newest(f.options.Dir, "*.vlog") != f.first }

// fillFirstFile fills the first file with one Write.
func (f *gcFixture) fillFirstFile() error {
	return f.Write([]storage.Append{f.generator.nextAppend(int(f.options.ValueLogBytes>>20) + 1)})
}

// collectFirstFile marks the whole first file as dead and runs GC.
func (f *gcFixture) collectFirstFile() error {
	n := files.Number(f.first)
	compat.SetDiscardBytes(f.db, n, files.ValueLogs(f.options.Dir)[n])
	return f.rewriteValueLog(gcRatio)
}

// A Write has filled a value log file but not yet inserted its keys. GC must not discard the
// unreferenced values.
func TestGCPreservesValuesOfStalledWrite(t *testing.T) {
	longtest.Require(t)
	var r *gcFixture
	var once sync.Once
	blocked, resume := make(chan struct{}), make(chan struct{})
	r = newGCFixture(t, func(err error) { t.Error(err) }, func(line string) {
		if line == "Writing to memtable" && r.hasRotated() {
			once.Do(func() {
				close(blocked)
				<-resume
			})
		}
	})
	defer mustClose(t, r.Store)
	wrote, collected := make(chan error, 1), make(chan error, 1)
	go func() { wrote <- r.fillFirstFile() }()
	<-blocked
	go func() { collected <- r.collectFirstFile() }()
	select {
	case err := <-collected:
		collected <- err
	case <-time.After(time.Second): // GC is waiting for the Write
	}
	close(resume)
	if err := errors.Join(<-wrote, <-collected); err != nil {
		t.Fatal(err)
	}
	end := r.generator.state.Last.Index + 1
	if all, err := r.Entries(1, 11, end, 1<<62); err != nil || len(all) != int(end-11) {
		t.Errorf("got %d entries, want %d: %v", len(all), end-11, err)
	}
}

// GC must not delete a file if syncing the relocated values failed.
func TestGCRetainsFileAfterSyncFailure(t *testing.T) {
	longtest.Require(t)
	var r *gcFixture
	r = newGCFixture(t, func(error) {}, func(line string) {
		if strings.HasPrefix(line, "Total entries") {
			r.log.Errorf("Error while curlf sync: %v\n", errors.New("input/output error"))
		}
	})
	defer r.Close()
	if err := r.fillFirstFile(); err != nil {
		t.Fatal(err)
	}
	if err := r.collectFirstFile(); err == nil || !errors.Is(err, r.log.err()) {
		t.Errorf("GC returned %v, want the sync error", err)
	}
	if _, err := os.Stat(r.first); err != nil {
		t.Errorf("the only durable copy was deleted: %v", err)
	}
}

// logHook is a slog.Handler that is called synchronously with each Badger log line.
type logHook func(line string)

func (logHook) Enabled(context.Context, slog.Level) bool { return true }

func (h logHook) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "line" {
			h(a.Value.String())
		}
		return true
	})
	return nil
}

func (h logHook) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h logHook) WithGroup(string) slog.Handler      { return h }
