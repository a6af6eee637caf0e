package badger

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// openAsLarge opens a store as if its index were large. A background scan waits for finishScan,
// which returns its findings.
func openAsLarge(t *testing.T, dir string) (s *Store, finishScan func() map[storage.ReplicaID]error) {
	t.Helper()
	o := extentOptions(t, dir)
	resume := make(chan struct{})
	o.inlineIndexKeys = -1
	o.beforeIndexScan = func(ctx context.Context) {
		select {
		case <-resume:
		case <-ctx.Done():
		}
	}
	s = mustOpenWith(t, o)
	t.Cleanup(func() { mustClose(t, s) })

	return s, func() map[storage.ReplicaID]error {
		t.Helper()
		if _, done := s.IndexCorruptions(); done {
			t.Fatalf("Open scanned the index; suspect: %v", s.SuspectReplicas())
		}
		close(resume)
		if err := s.awaitIndex(t.Context()); err != nil {
			t.Fatal(err)
		}
		corrupt, _ := s.IndexCorruptions()
		return corrupt
	}
}

func TestIndexScanAccountsForConcurrentWrites(t *testing.T) {
	const size = 40_000
	dir := t.TempDir()
	s := openWithExtents(t, dir)
	var logs []*logGenerator
	for r := range storage.ReplicaID(5) {
		l := newLogGenerator(r+1, retainAll, size)
		for _, n := range []int{4, 1, 4, 1} { // extents and Badger values
			mustWrite(t, s, l.nextAppend(n))
		}
		logs = append(logs, l)
	}
	extended, truncated, trimmed, removed, removedEarlier := logs[0], logs[1], logs[2], logs[3], logs[4]
	mustWrite(t, s, storage.Append{State: removedEarlier.state, Remove: true})
	want := readLog(t, s, 1, size)
	mustClose(t, s)

	// Change the logs before the scan. Until it ends, no pack is deleted and no extent is written.
	s, finishScan := openAsLarge(t, dir)
	packs, extents := len(indexedPacks(t, s, 0)), len(indexedExtents(t, s, 0))
	want = append(want, writeDistinct(t, s, extended, 5, size)...)
	truncated.state.Last.Index -= 6
	trimmed.retainEntries = 3
	mustWrite(t, s, truncated.nextAppend(2), trimmed.nextAppend(1), storage.Append{State: removed.state, Remove: true})
	reclaimAll(t, s)
	checkLog(t, s, 1, want)
	if got, want := len(indexedPacks(t, s, 0)), packs+3; got != want {
		t.Errorf("before the scan: got %d packs, want %d", got, want)
	}
	if got := len(indexedExtents(t, s, 0)); got != extents {
		t.Errorf("before the scan: got %d extents, want %d", got, extents)
	}

	// The scan counts the entries of the extended, truncated and trimmed logs.
	if corrupt := finishScan(); len(corrupt) > 0 {
		t.Fatalf("the scan reports corrupt replicas %v, want none", corrupt)
	}
	if entries := (s.Usage().Live + size/2) / size; entries != 15+6+3 {
		t.Errorf("the live bytes amount to %d entries, want 24", entries)
	}
	if err := checkNoLeaks(t, s); err != nil {
		t.Fatalf("after the scan: %v", err)
	}
	if err := eraseStore(t.Context(), s); err != nil {
		t.Fatalf("erase after the scan: %v", err)
	}

	// Bulk appends use extents again.
	extents = len(indexedExtents(t, s, 1))
	want = append(want, writeDistinct(t, s, extended, 5, size)...)
	checkLog(t, s, 1, want)
	if got := len(indexedExtents(t, s, 1)); got != extents+1 {
		t.Errorf("after the scan and a bulk append: got %d extents, want %d", got, extents+1)
	}
}

func eraseStore(ctx context.Context, s *Store) error {
	return s.Erase(ctx, time.Now(), func() error { return s.Write(nil) })
}

// Before the scan, every extent appears to be unreferenced.
func TestIndexScanDelaysErasureButNotClose(t *testing.T) {
	dir, _ := dirWithExtents(t)
	s, _ := openAsLarge(t, dir)
	want := readLog(t, s, 2, 1<<20)
	version := s.DurableVersion()

	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := eraseStore(ctx, s); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("erasure before the scan = %v, want DeadlineExceeded", err)
	}
	if got := s.DurableVersion(); got != version {
		t.Errorf("version after the blocked erasure = %d, want %d", got, version)
	}

	mustClose(t, s)
	if corrupt, _ := s.IndexCorruptions(); len(corrupt) > 0 {
		t.Errorf("the canceled scan reports corrupt replicas %v, want none", corrupt)
	}

	s, _ = openAsLarge(t, dir)
	checkLog(t, s, 2, want)
}

func TestIndexScanReportsLossOfOldEntries(t *testing.T) {
	for reason, corrupt := range map[string]func(*testing.T, string, []packRef) error{
		".ext is missing": func(_ *testing.T, dir string, x []packRef) error {
			return os.Remove(extentPath(dir, x[0]))
		},
		"entry 21 is missing": func(t *testing.T, dir string, x []packRef) error {
			updateRawDB(t, dir, func(txn *badger.Txn) error { return txn.Delete(x[1].key()) })
			return nil
		},
	} {
		t.Run(reason, func(t *testing.T) {
			// Move the extents out of the log tail, which Open always verifies.
			dir, refs := dirWithExtents(t)
			s := openWithExtents(t, dir)
			l := newLogGenerator(2, retainAll, 100)
			l.state = s.ReplicaStatus(2).State
			mustWrite(t, s, l.nextAppend(storage.TailEntries))
			mustClose(t, s)
			if err := corrupt(t, dir, refs); err != nil {
				t.Fatal(err)
			}

			s, finishScan := openAsLarge(t, dir)
			if _, err := s.Entries(2, 21, 22, 0); !errors.Is(err, storage.ErrCorrupt) {
				t.Errorf("read a lost entry: got %v, want ErrCorrupt", err)
			}

			found := finishScan()
			if len(found) != 1 {
				t.Errorf("the scan reports corrupt replicas %v, want only replica 2", found)
			}
			checkCorrupt(t, "scan of replica 2", found[2], reason)
			if u := s.extents.dir.Usage(); u.Dead+u.Reclaimed > 0 {
				t.Errorf("released extents although the index is incomplete: %+v", u)
			}
		})
	}
}

// Invariant 6: these checks precede the first vote at any size. A failure makes Open scan the
// index, which also finds the gap in replica 3.
func TestIndexScanIsNotDeferredAfterLossOfRaftState(t *testing.T) {
	for name, corrupt := range map[string]func(*badger.Txn) error{
		"missing record":     func(txn *badger.Txn) error { return txn.Delete(replicaKey('H', 2)) },
		"older record":       func(txn *badger.Txn) error { return putRawPack(txn, 51, 52) },
		"missing checkpoint": func(txn *badger.Txn) error { return txn.Delete(chunkKey(2, 0)) },
		"missing last entry": func(txn *badger.Txn) error { return txn.Delete(packOf(2, 41, 51).key()) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := populatedDir(t)
			updateRawDB(t, dir, func(txn *badger.Txn) error {
				return errors.Join(corrupt(txn), txn.Delete(packOf(3, 21, 31).key()))
			})

			s, _ := openAsLarge(t, dir)
			checkSuspect(t, s, "after Open", 2, 3)
		})
	}
}

func TestIndexScanIsDeferredAfterTornWriteOnly(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	defer mustClose(t, s)
	populate(t, s)

	// The last value is not the tail of a log, as after a merge.
	if err := s.commitUpdates(s.version+1, replicaUpdates{}, func(txn *badger.Txn) error {
		return errors.Join(putRawPack(txn, 21, 31), txn.Set(replicaKey('H', 2), encodeRecord(s.records[2])))
	}); err != nil {
		t.Fatal(err)
	}

	path := valueLogFile(t, s.options.Dir)
	end, _, err := files.ReadableUpTo(path)
	if err != nil {
		t.Fatal(err)
	}
	image := readStoreFiles(t, s)
	name := filepath.Base(path)
	values := string(image[name][:end])
	lastValue := end - int64(scanMemtableLog(image["00001.mem"]).lastValue.Length)

	for damage, c := range map[string]struct {
		values  string
		suspect bool
	}{
		"torn write":         {values: values + "torn", suspect: false},
		"corrupt last value": {values: values[:end-100] + "torn" + values[end-96:], suspect: true},
		"lost last value":    {values: values[:lastValue], suspect: true},
	} {
		t.Run(damage, func(t *testing.T) {
			dir := t.TempDir()
			crashed := maps.Clone(image)
			crashed[name] = []byte(c.values)
			for name, content := range crashed {
				if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
					t.Fatal(err)
				}
			}

			s, _ := openAsLarge(t, dir)
			cause := s.SuspectReplicas()[2]
			if got := cause != nil; got != c.suspect {
				t.Errorf("replica 2 is suspect = %t, want %t (cause: %v)", got, c.suspect, cause)
			}
			if got := s.isIndexLoaded(); got != c.suspect {
				t.Errorf("Open scanned the index = %t, want %t", got, c.suspect)
			}
		})
	}
}
