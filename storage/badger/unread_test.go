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
)

// TestSpaceFromADamagedFile flips a bit in what is dead of a file whose last entries are live: to
// give back its space must not cost them, and it comes back when they are dead, too.
func TestSpaceFromADamagedFile(t *testing.T) {
	dir := t.TempDir()
	s := opened(t, dir)
	defer func() { closed(t, s) }()
	dead, live, next := newRetained(1, 1<<40, 256<<10), newRetained(2, 1<<40, 64<<10), newRetained(3, 1<<40, 256<<10)
	for i := range live.data {
		live.data[i] = byte(i)
	}
	first := valueLogFile(t, dir)
	for range 12 {
		written(t, s, dead.next(16))
	}
	written(t, s, live.next(16))
	for len(files.ValueLogs(dir)) < 5 {
		written(t, s, next.next(16))
	}
	f, err := os.OpenFile(first, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{1}, 1<<20); err != nil {
		t.Fatal(err)
	}
	f.Close()
	dead.keep, next.keep = 8, 8
	written(t, s, dead.next(1), next.next(1))
	fewFiles(t, s, 3)
	entries, err := s.Entries(2, 11, 27, 1<<62)
	if err != nil || len(entries) != 16 || !bytes.Equal(entries[15].Data, live.data) {
		t.Fatalf("%d entries are left behind the damage: %v", len(entries), err)
	}
	if _, err := os.Stat(first); err != nil {
		t.Fatal("the damaged file is gone, with what is live in it")
	}
	closed(t, s)
	s = opened(t, dir)
	dead.keep, live.keep = 2, 2
	written(t, s, dead.next(2), live.next(2))
	deadline := time.After(20 * time.Second)
	for poll := time.NewTicker(10 * time.Millisecond); ; {
		if _, err := os.Stat(first); errors.Is(err, os.ErrNotExist) {
			return
		}
		s.reclaim.retryNeeded.Store(true) // too little is dead for a collection by itself
		tidied(t, s)
		select {
		case <-deadline:
			t.Fatalf("a damaged file of which nothing is live stays: %v", files.Discards(dir))
		case <-poll.C:
		}
	}
}
