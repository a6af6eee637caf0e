package badger

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// rewritten is a store that can be told how much of a file of its value log is dead, and whose
// Badger can be kept at any line that it logs.
type rewritten struct {
	*Store
	own   *retained
	first string // the first file of the value log
}

func newRewritten(t *testing.T, fatal func(error), hear heard) *rewritten {
	t.Helper()
	dir := t.TempDir()
	hint := make([]byte, 1<<20) // Badger finds the files in it that it will ask for
	for file := range uint64(8) {
		binary.BigEndian.PutUint64(hint[file*discardSlotBytes:], file+1)
	}
	if err := os.WriteFile(filepath.Join(dir, discardName), hint, 0o600); err != nil {
		t.Fatal(err)
	}
	o := testOptions(t, dir)
	o.Fatal, o.Logger = fatal, slog.New(hear)
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return &rewritten{Store: s, own: newRetained(1, 1<<40, 1<<20), first: valueLogFile(t, dir)}
}

// full reports whether Badger has begun the next file.
func (r *rewritten) full() bool { return files.Newest(r.options.Dir, "*.vlog") != r.first }

// fill fills the first file with one Write.
func (r *rewritten) fill() error {
	return r.Write([]storage.Append{r.own.next(int(r.options.ValueLogBytes>>20) + 1)})
}

// collect has Badger take all of the first file for dead, and give it back.
func (r *rewritten) collect() error {
	n := files.Number(r.first)
	if err := files.Undead(r.options.Dir, n, uint64(files.ValueLogs(r.options.Dir)[n])); err != nil {
		return err
	}
	return r.rewriteValueLog()
}

// TestAFileIsCollectedWhileAWriteWaits: a Write has filled a file of the value log, and waits for
// room for its keys. Nothing points to its values yet, and they are not dead.
func TestAFileIsCollectedWhileAWriteWaits(t *testing.T) {
	var r *rewritten
	var once sync.Once
	waits, goOn := make(chan struct{}), make(chan struct{})
	r = newRewritten(t, func(err error) { t.Error(err) }, func(line string) {
		if line == "Writing to memtable" && r.full() {
			once.Do(func() {
				close(waits)
				<-goOn
			})
		}
	})
	defer closed(t, r.Store)
	wrote, collected := make(chan error, 1), make(chan error, 1)
	go func() { wrote <- r.fill() }()
	<-waits
	go func() { collected <- r.collect() }()
	select {
	case err := <-collected:
		collected <- err
	case <-time.After(time.Second): // it waits for the Write
	}
	close(goOn)
	if err := errors.Join(<-wrote, <-collected); err != nil {
		t.Fatal(err)
	}
	end := r.own.state.Last.Index + 1
	if all, err := r.Entries(1, 11, end, 1<<62); err != nil || len(all) != int(end-11) {
		t.Errorf("%d of %d entries are there: %v", len(all), end-11, err)
	}
}

// TestWhatCouldNotBeMovedStays: what is live in a file was written elsewhere, and the disk did not
// take it.
func TestWhatCouldNotBeMovedStays(t *testing.T) {
	var r *rewritten
	r = newRewritten(t, func(error) {}, func(line string) {
		if strings.HasPrefix(line, "Total entries") {
			r.log.Errorf("Error while curlf sync: %v\n", errors.New("input/output error"))
		}
	})
	defer r.Close()
	if err := r.fill(); err != nil {
		t.Fatal(err)
	}
	if err := r.collect(); err == nil || !errors.Is(err, r.log.err()) {
		t.Errorf("it ends with %v", err)
	}
	if _, err := os.Stat(r.first); err != nil {
		t.Errorf("the only copy that is safe is deleted: %v", err)
	}
}

// heard is a log that calls a function with each line of Badger's, before Badger goes on.
type heard func(line string)

func (heard) Enabled(context.Context, slog.Level) bool { return true }

func (h heard) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "line" {
			h(a.Value.String())
		}
		return true
	})
	return nil
}

func (h heard) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h heard) WithGroup(string) slog.Handler      { return h }
