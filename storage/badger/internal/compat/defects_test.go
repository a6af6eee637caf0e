//go:build unix

package compat

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

// Each test in this file asserts that a Badger defect still exists, and fails once it is fixed.

// expectDefect fails the test unless the defect is present. The format describes the observation.
func expectDefect(t *testing.T, present bool, format string, args ...any) {
	t.Helper()
	if !present {
		t.Errorf("the Badger defect no longer reproduces: %s; review its workaround in ADR 9",
			fmt.Sprintf(format, args...))
	}
}

func TestDefectCompactionIgnoresWriteError(t *testing.T) {
	f := newFixture(t)
	f.openForCompaction("first")

	unblock := f.blockCreation("000002.sst")
	err := f.db.Close()
	unblock()

	f.openWith()
	expectDefect(t, f.lost("first"), "the key survived the compaction (Close: %v), want it lost", err)
}

func TestDefectManifestErrorDeletesReferencedTables(t *testing.T) {
	f := newFixture(t)
	f.compactWithFailedManifestSync()

	err := f.open()
	tableMissing := err != nil && strings.Contains(err.Error(), "file does not exist for table 2")
	expectDefect(t, tableMissing, "Open returned %v, want an error about the missing table 2", err)
}

func TestDefectCommitIgnoresSyncError(t *testing.T) {
	err := newFixture(t).commitWithFailedSync()
	expectDefect(t, err == nil, "the commit returned %v, want nil", err)
}

func TestDefectMemtableDeleteErrorIgnored(t *testing.T) {
	err := newFixture(t).closeWithFailedMemtableDelete()
	expectDefect(t, err == nil, "Close returned %v, want nil", err)
}

func TestDefectReadErrorReturnsEmptyValue(t *testing.T) {
	f := newFixture(t)
	f.openWith("first", "second", "third")
	f.must(f.db.Close())
	f.must(os.Remove(f.path("000001.vlog")))

	f.openWith()
	value, err := f.get("first")
	expectDefect(t, err == nil, "the read returned the error %v, want nil", err)
	expectDefect(t, len(value) == 0, "the value has %d bytes, want 0", len(value))
}

func TestDefectOpenTruncatesCorruptMemtableWAL(t *testing.T) {
	running, crashed := newFixture(t), newFixture(t)
	running.openWith("first", "second")
	crashed.must(os.CopyFS(crashed.opts.Dir, os.DirFS(running.opts.Dir)))
	crashed.corruptEntry("00001.mem", "first")

	crashed.expectOpenLoses("second")
}

func TestDefectOpenTruncatesCorruptValueLog(t *testing.T) {
	f := newFixture(t)
	f.opts.ValueLogMaxEntries = 10
	f.openWith("first", "second")
	f.must(f.db.Close())
	f.corruptEntry("000001.vlog", "first")

	f.expectOpenLoses("second")
}

func TestDefectOpenTruncatesCorruptManifest(t *testing.T) {
	f := newFixture(t)
	f.openWith("first")
	record := len(f.readFile(badger.ManifestFilename)) // Close appends the record for table 1 here
	f.must(f.db.Close())
	f.corrupt(badger.ManifestFilename, record+3) // the low byte of the record length

	f.expectOpenLoses("first")
}

// expectOpenLoses checks that the corrupt database opens without an error and without the key.
func (f *fixture) expectOpenLoses(key string) {
	f.t.Helper()
	err := f.open()
	expectDefect(f.t, err == nil, "Open returned %v, want nil", err)
	if err == nil {
		expectDefect(f.t, f.lost(key), "key %q survived, want it lost", key)
	}
}
