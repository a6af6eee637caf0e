//go:build unix

package compat

import (
	"os"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

// Each test in this file asserts that a Badger defect still exists, and fails once it is fixed.

func expectDefect(t *testing.T, present bool, err error) {
	t.Helper()
	if !present {
		t.Errorf("the Badger defect no longer reproduces (error: %v); review its workaround in ADR 9", err)
	}
}

func TestDefectCompactionIgnoresWriteError(t *testing.T) {
	f := newFixture(t)
	f.openForCompaction("first")
	unblock := f.blockCreation("000002.sst")
	err := f.db.Close()
	unblock()
	f.openWith()
	expectDefect(t, f.lost("first"), err)
}

func TestDefectManifestErrorDeletesReferencedTables(t *testing.T) {
	f := newFixture(t)
	f.compactWithFailedManifestSync()
	err := f.open()
	expectDefect(t, err != nil && strings.Contains(err.Error(), "file does not exist for table 2"), err)
}

func TestDefectCommitIgnoresSyncError(t *testing.T) {
	err := newFixture(t).commitWithFailedSync()
	expectDefect(t, err == nil, err)
}

func TestDefectMemtableDeleteErrorIgnored(t *testing.T) {
	err := newFixture(t).closeWithFailedMemtableDelete()
	expectDefect(t, err == nil, err)
}

func TestDefectReadErrorReturnsEmptyValue(t *testing.T) {
	f := newFixture(t)
	f.openWith("first", "second", "third")
	f.must(f.db.Close())
	f.must(os.Remove(f.path("000001.vlog")))
	f.openWith()
	value, err := f.get("first")
	expectDefect(t, err == nil && len(value) == 0, err)
}

func TestDefectOpenTruncatesCorruptMemtableWAL(t *testing.T) {
	running, crashed := newFixture(t), newFixture(t)
	running.openWith("first", "second")
	crashed.must(os.CopyFS(crashed.opts.Dir, os.DirFS(running.opts.Dir)))
	crashed.corruptEntry("00001.mem", "first")
	err := crashed.open()
	expectDefect(t, err == nil && crashed.lost("second"), err)
}

func TestDefectOpenTruncatesCorruptValueLog(t *testing.T) {
	f := newFixture(t)
	f.opts.ValueLogMaxEntries = 10
	f.openWith("first", "second")
	f.must(f.db.Close())
	f.corruptEntry("000001.vlog", "first")
	err := f.open()
	expectDefect(t, err == nil && f.lost("second"), err)
}

func TestDefectOpenTruncatesCorruptManifest(t *testing.T) {
	f := newFixture(t)
	f.openWith("first")
	record := len(f.readFile(badger.ManifestFilename)) // Close appends the record for table 1 here
	f.must(f.db.Close())
	f.corrupt(badger.ManifestFilename, record+3) // the low byte of the record length
	err := f.open()
	expectDefect(t, err == nil && f.lost("first"), err)
}
