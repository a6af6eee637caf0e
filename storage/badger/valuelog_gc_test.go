//go:build !race

// See reclaim_test.go.

package badger

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// The test corrupts a dead value that precedes live values. GC must retain the file until those are
// dead too.
func TestGCPreservesLiveValuesAfterCorruption(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	s := mustOpen(t, dir)
	defer func() { mustClose(t, s) }()
	dead, live, next :=
		newLogGenerator(1, 1<<40, 256<<10), newLogGenerator(2, 1<<40, 64<<10), newLogGenerator(3, 1<<40, 256<<10)
	for i := range live.data {
		live.data[i] = byte(i)
	}
	first := valueLogFile(t, dir)
	for range 12 {
		mustWrite(t, s, dead.nextAppend(16))
	}
	mustWrite(t, s, live.nextAppend(16))
	for len(files.ValueLogs(dir)) < 5 {
		mustWrite(t, s, next.nextAppend(16))
	}
	f, err := os.OpenFile(first, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{1}, 1<<20); err != nil {
		t.Fatal(err)
	}
	f.Close()
	dead.retainEntries, next.retainEntries = 8, 8
	mustWrite(t, s, dead.nextAppend(1), next.nextAppend(1))
	reclaimUntilFileCount(t, s, 3)
	entries, err := s.Entries(2, 11, 27, 1<<62)
	if err != nil || len(entries) != 16 || !bytes.Equal(entries[15].Data, live.data) {
		t.Fatalf("got %d entries after the corruption, want 16: %v", len(entries), err)
	}
	if _, err := os.Stat(first); err != nil {
		t.Fatal("corrupt file was deleted while it had live values")
	}
	mustClose(t, s)
	s = mustOpen(t, dir)
	dead.retainEntries, live.retainEntries = 2, 2
	mustWrite(t, s, dead.nextAppend(2), live.nextAppend(2))
	deadline := time.After(20 * time.Second)
	for poll := time.NewTicker(10 * time.Millisecond); ; {
		if _, err := os.Stat(first); errors.Is(err, os.ErrNotExist) {
			return
		}
		s.reclaim.retryNeeded.Store(true) // too few dead bytes to trigger GC
		reclaimAll(t, s)
		select {
		case <-deadline:
			t.Fatalf("corrupt file without live values was not reclaimed: %v", files.DiscardStats(dir))
		case <-poll.C:
		}
	}
}
