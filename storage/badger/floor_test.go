package badger

import (
	"errors"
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
			r, err := readFloor(strings.NewReader(string(b)))
			closed := at != closedSlot
			if want := (floorState{known: true, number: 12, slotCorrupt: closed, closed: closed}); err != nil ||
				r != want {
				t.Fatalf("bit %d of the slot at %d: %+v, want %+v (%v)", bit, at, r, want, err)
			}
		}
	}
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
		if len(s.SuspectReplicas()) > 0 || len(s.Repairs()) != 1 || s.Floor() < 3 {
			t.Errorf("corrupt slot at %d: suspect %v, repairs %v, floor %d",
				at, s.SuspectReplicas(), s.Repairs(), s.Floor())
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
	if err := errors.Join(err, f.file.Close()); err != nil || recorded.closed {
		t.Fatalf("floor after kill: got %+v, error %v", recorded, err)
	}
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
	if err != nil || mapped[0] != before[0] { // the access faults the page in
		t.Fatal(err)
	}
	if err := files.DiscardUnsynced(dir, floorName); err != nil {
		t.Fatal(err)
	}

	t.Run("mapped file is replaced", func(t *testing.T) {
		pagecache.RequireEviction(t) // an in-memory file system has no disk to reread

		was, _ := log.Stat()
		is, err := os.Stat(log.Name())
		if err != nil || os.SameFile(was, is) {
			t.Errorf("file with pinned pages was not replaced (%v)", err)
		}
	})

	if after, err := os.ReadFile(log.Name()); err != nil || string(after) != string(before) {
		t.Errorf("replacement file has different contents: %v", err)
	}
	s := mustOpen(t, dir)
	checkAcked(t, s, 11)
	mustClose(t, s)
	_, recorded, _ = openFloor(dir)
	if !recorded.closed {
		t.Errorf("unexpected floor after Close: %+v", recorded)
	}
}

// The floor must be synced periodically even if all writes go to the WAL.
func TestRaiseFloorSyncsPeriodically(t *testing.T) {
	s, err := Open(testOptions(t, t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, late := range []bool{false, true} {
		if late {
			s.floor.synced = s.floor.synced.Add(-floorSyncInterval)
		}
		if err := s.RaiseFloor(s.DurableVersion() + 1); err != nil {
			t.Fatal(err)
		}
		s.floor.syncs.Wait()
		if s.floor.dirty == late {
			t.Errorf("sync due = %v, but floor dirty = %v", late, s.floor.dirty)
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
		f, results := &floorFile{file: file, dirty: true}, make(chan error, 2)
		go func() { results <- f.sync() }()
		<-file.started
		go func() { results <- f.sync() }()
		select {
		case err := <-results:
			t.Fatalf("sync returned %v while the file was not durable", err)
		case <-time.After(20 * time.Millisecond):
		}
		file.result <- want
		for _, err := range []error{<-results, <-results, f.sync()} {
			if !errors.Is(err, want) {
				t.Errorf("sync = %v, want %v", err, want)
			}
		}
	}
}
