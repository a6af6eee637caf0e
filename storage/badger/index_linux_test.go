package badger

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// openAsLarge opens a store as if its index were large. A background scan waits for finishScan, which
// returns its findings.
func openAsLarge(t *testing.T, dir string) (s *Store, finishScan func() map[storage.ReplicaID]error) {
	t.Helper()
	o, resume := extentOptions(t, dir), make(chan struct{})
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
		l := newLogGenerator(r+1, 1<<40, size)
		for _, n := range []int{4, 1, 4, 1} { // extents and Badger values
			mustWrite(t, s, l.nextAppend(n))
		}
		logs = append(logs, l)
	}
	extended, truncated, trimmed, removed, removedEarlier := logs[0], logs[1], logs[2], logs[3], logs[4]
	mustWrite(t, s, storage.Append{State: removedEarlier.state, Remove: true})
	want := readLog(t, s, 1, size)
	mustClose(t, s)

	s, finishScan := openAsLarge(t, dir)
	packs, extents := len(indexedPacks(t, s, 0)), len(indexedExtents(t, s, 0))
	want = append(want, writeDistinct(t, s, extended, 5, size)...)
	truncated.state.Last.Index -= 6
	trimmed.retainEntries = 3
	mustWrite(t, s, truncated.nextAppend(2), trimmed.nextAppend(1), storage.Append{State: removed.state, Remove: true})
	reclaimAll(t, s)
	checkLog(t, s, 1, want)
	if p, x := len(indexedPacks(t, s, 0)), len(indexedExtents(t, s, 0)); p != packs+3 || x != extents {
		t.Errorf("before the scan: got %d packs and %d extents, want %d and %d", p, x, packs+3, extents)
	}

	if corrupt := finishScan(); len(corrupt) > 0 {
		t.Fatalf("corrupt: %v", corrupt)
	}
	if entries := (s.Usage().Live + size/2) / size; entries != 15+6+3 {
		t.Errorf("the live bytes amount to %d entries, want 24", entries)
	}
	if err := errors.Join(checkNoLeaks(t, s), eraseStore(t.Context(), s)); err != nil {
		t.Fatal(err)
	}
	extents = len(indexedExtents(t, s, 1))
	want = append(want, writeDistinct(t, s, extended, 5, size)...)
	checkLog(t, s, 1, want)
	if len(indexedExtents(t, s, 1)) != extents+1 {
		t.Error("a bulk append after the scan is not an extent")
	}
}

func eraseStore(ctx context.Context, s *Store) error {
	return s.Erase(ctx, time.Now(), func() error { return s.Write(nil) })
}

// Before the scan, every extent appears to be unreferenced.
func TestIndexScanDelaysErasureButNotClose(t *testing.T) {
	dir, _ := dirWithExtents(t)
	s, _ := openAsLarge(t, dir)
	want, version := readLog(t, s, 2, 1<<20), s.DurableVersion()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := eraseStore(ctx, s); !errors.Is(err, context.DeadlineExceeded) || s.DurableVersion() != version {
		t.Errorf("erasure did not wait for the scan: %v", err)
	}
	mustClose(t, s)
	if corrupt, _ := s.IndexCorruptions(); len(corrupt) > 0 {
		t.Errorf("the canceled scan reports %v", corrupt)
	}
	s, _ = openAsLarge(t, dir)
	checkLog(t, s, 2, want)
}

func TestIndexScanReportsLossOfOldEntries(t *testing.T) {
	for reason, corrupt := range map[string]func(*testing.T, string, []packRef) error{
		".ext is missing": func(_ *testing.T, dir string, x []packRef) error { return os.Remove(extentPath(dir, x[0])) },
		"entry 21 is missing": func(t *testing.T, dir string, x []packRef) error {
			updateRawDB(t, dir, func(txn *badger.Txn) error { return txn.Delete(x[1].key()) })
			return nil
		},
	} {
		t.Run(reason, func(t *testing.T) {
			dir, refs := dirWithExtents(t)
			s, l := openWithExtents(t, dir), newLogGenerator(2, 1<<40, 100)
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
			if len(found) != 1 || !errors.Is(found[2], storage.ErrCorrupt) ||
				!strings.Contains(found[2].Error(), reason) {
				t.Errorf("corrupt: %v, want replica 2", found)
			}
			if u := s.extents.dir.Usage(); u.Dead+u.Reclaimed > 0 {
				t.Errorf("released extents although the index is incomplete: %+v", u)
			}
		})
	}
}

// Invariant 6: these checks precede the first vote at any size. A failure makes Open scan the index,
// which also finds the gap in replica 3.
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
			if suspect := s.SuspectReplicas(); len(suspect) != 2 || suspect[1] != nil {
				t.Errorf("suspect: %v, want replicas 2 and 3", suspect)
			}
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
	image, name := readStoreFiles(t, s), filepath.Base(path)
	values := string(image[name][:end])
	lastValue := end - int64(scanMemtableLog(image["00001.mem"]).lastValue.Length)
	for damage, c := range map[string]struct {
		values  string
		suspect bool
	}{
		"torn write":         {values + "torn", false},
		"corrupt last value": {values[:end-100] + "torn" + values[end-96:], true},
		"lost last value":    {values[:lastValue], true},
	} {
		t.Run(damage, func(t *testing.T) {
			dir, crashed := t.TempDir(), maps.Clone(image)
			crashed[name] = []byte(c.values)
			for name, content := range crashed {
				if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			s, _ := openAsLarge(t, dir)
			if suspect := s.SuspectReplicas(); (suspect[2] != nil) != c.suspect || s.isIndexLoaded() != c.suspect {
				t.Errorf("suspect: %v; Open scanned the index: %t", suspect, s.isIndexLoaded())
			}
		})
	}
}
