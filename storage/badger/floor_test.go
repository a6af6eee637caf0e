package badger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/storagetest/pagecache"
)

// After any bit flip in one slot, the other slot provides the floor.
func TestFloorSurvivesBitFlip(t *testing.T) {
	dir := populatedDir(t)
	path := filepath.Join(dir, floorName)
	original, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	for _, at := range []int{0, secondSlot, closedSlot} {
		for bit := range 8 * slotSize {
			b := []byte(string(original))
			b[at+bit/8] ^= 1 << (bit % 8)

			got, err := readFloor(strings.NewReader(string(b)))
			if err != nil {
				t.Fatalf("bit %d of the slot at %d: readFloor: %v", bit, at, err)
			}
			closed := at != closedSlot
			if want := (floorState{known: true, number: 12, slotCorrupt: closed, closed: closed}); got != want {
				t.Fatalf("bit %d of the slot at %d: got %+v, want %+v", bit, at, got, want)
			}
		}
	}

	// Open repairs a corrupt slot.
	for _, at := range []int64{2, secondSlot + 2} {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte{0xff}, at)
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}

		s := mustOpen(t, dir)
		checkNoSuspect(t, s, fmt.Sprint("corrupt slot at ", at))
		if repairs := s.Repairs(); len(repairs) != 1 {
			t.Errorf("corrupt slot at %d: got repairs %v, want one", at, repairs)
		}
		if floor := s.Floor(); floor < 3 {
			t.Errorf("corrupt slot at %d: Floor = %d, want at least 3", at, floor)
		}

		mustWrite(t, s, newLogGenerator(storage.ReplicaID(10+at), 8, 100).nextAppend(1))
		mustClose(t, s)
	}
}

// After a crash, files must be reread from disk even if another process has them mapped. A clean
// close is recorded so that this can be skipped.
func TestUncleanShutdownDropsCachedPages(t *testing.T) {
	dir := t.TempDir()
	runAndKillWriter(t, dir, 0)
	f, recorded, err := openFloor(dir)
	if err := errors.Join(err, f.file.Close()); err != nil {
		t.Fatal(err)
	}
	if recorded.closed {
		t.Fatalf("floor after the kill = %+v, want it not closed", recorded)
	}

	// Pin a page of the memtable log in the cache.
	log, err := os.Open(files.Newest(dir, "*.mem"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	mapped, err := unix.Mmap(int(log.Fd()), 0, os.Getpagesize(), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(mapped) }()
	before, err := os.ReadFile(log.Name())
	if err != nil {
		t.Fatal(err)
	}
	if mapped[0] != before[0] { // the access faults the page in
		t.Fatalf("the mapping starts with %#x, want %#x", mapped[0], before[0])
	}

	if err := files.DiscardUnsynced(dir, floorName); err != nil {
		t.Fatal(err)
	}

	t.Run("mapped file is replaced", func(t *testing.T) {
		pagecache.RequireEviction(t) // an in-memory file system has no disk to reread

		was, _ := log.Stat()
		is, err := os.Stat(log.Name())
		if err != nil {
			t.Fatal(err)
		}
		if os.SameFile(was, is) {
			t.Errorf("%s has pinned pages, but was not replaced", log.Name())
		}
	})

	after, err := os.ReadFile(log.Name())
	if err != nil {
		t.Fatal(err)
	}
	if string(after) != string(before) {
		t.Errorf("the replacement file %s", describeDifference(after, before))
	}

	s := mustOpen(t, dir)
	checkAcked(t, s, 11)
	mustClose(t, s)
	_, recorded, _ = openFloor(dir)
	if !recorded.closed {
		t.Errorf("floor after Close = %+v, want it closed", recorded)
	}
}

// The floor must be synced periodically even if all writes go to the WAL.
func TestRaiseFloorSyncsPeriodically(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	defer s.Close()

	for _, late := range []bool{false, true} {
		if late {
			s.floor.synced = s.floor.synced.Add(-floorSyncInterval)
		}
		if err := s.RaiseFloor(s.DurableVersion() + 1); err != nil {
			t.Fatal(err)
		}

		s.floor.syncs.Wait()
		if want := !late; s.floor.dirty != want {
			t.Errorf("sync due = %t: floor dirty = %t, want %t", late, s.floor.dirty, want)
		}
	}
}

// gatedFile blocks each Sync until it receives the result.
type gatedFile struct {
	syncedFile
	started chan struct{}
	result  chan error
}

func (f gatedFile) Sync() error {
	f.started <- struct{}{}
	return <-f.result
}

// Erasure destroys the WAL after a sync, so a sync must not rely on an unfinished or failed sync.
func TestFloorSyncReportsResultOfConcurrentSync(t *testing.T) {
	for _, want := range []error{nil, unix.EIO} {
		file := gatedFile{started: make(chan struct{}), result: make(chan error)}
		f := &floorFile{file: file, dirty: true}
		results := make(chan error, 2)

		// The second sync must wait for the first, which is blocked.
		go func() { results <- f.sync() }()
		<-file.started
		go func() { results <- f.sync() }()
		select {
		case err := <-results:
			t.Fatalf("sync returned %v while the file was not durable", err)
		case <-time.After(20 * time.Millisecond):
		}

		// Both syncs, and a later one, return the result of the first.
		file.result <- want
		for _, err := range []error{<-results, <-results, f.sync()} {
			if !errors.Is(err, want) {
				t.Errorf("sync = %v, want %v", err, want)
			}
		}
	}
}
