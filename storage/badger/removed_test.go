package badger

import (
	"errors"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// Removed replicas use minimal memory and cannot be recreated, before or after a restart.
func TestRemovedReplicaRetainsOnlyTombstone(t *testing.T) {
	const count = 50
	dir := t.TempDir()
	s := mustOpen(t, dir)
	for r := range storage.ReplicaID(count) {
		first := newLogGenerator(r+1, 8, 100).nextAppend(1)
		mustWrite(t, s, first)
		if r > 0 {
			mustWrite(t, s, storage.Append{State: first.State, Remove: true})
		}
	}

	check := func(when string) {
		t.Helper()
		if got := len(s.records); got != 1 {
			t.Errorf("%s: got %d records, want 1", when, got)
		}
		if got := len(s.sizes.replicas); got != 1 {
			t.Errorf("%s: got %d size entries, want 1", when, got)
		}

		err := s.Write([]storage.Append{newLogGenerator(count, 8, 100).nextAppend(1)})
		if !errors.Is(err, storage.ErrRemoved) {
			t.Errorf("%s: write to removed replica = %v, want ErrRemoved", when, err)
		}
		for r, want := range map[storage.ReplicaID]bool{1: false, count: true, count + 1: false} {
			if got := s.IsRemoved(r); got != want {
				t.Errorf("%s: IsRemoved(%d) = %t, want %t", when, r, got, want)
			}
		}
	}

	check("before restart")

	mustClose(t, s)
	s = mustOpen(t, dir)
	defer mustClose(t, s)
	check("after a restart")
}

// Open may scan millions of undeleted entries of removed replicas, so it must not build an error
// for each.
func TestLoadingRemovedEntriesDoesNotAllocate(t *testing.T) {
	const count = 4
	s := mustOpen(t, t.TempDir())
	defer mustClose(t, s)
	mustWrite(t, s, newLogGenerator(1, retainAll, 8).nextAppend(count*storage.MaxPackEntries))
	delete(s.records, 1)
	s.removed[1] = struct{}{}

	err := s.view(s.version, func(txn *badger.Txn) error {
		l := &loader{Store: s, txn: txn}
		entries := 0
		scan := l.newIndexScan()
		scan.files = files.ValueLogs(s.options.Dir)
		l.scanPrefix('L', func(item *badger.Item) {
			entries++
			if entries == count/2 {
				if n := testing.AllocsPerRun(10, func() { _ = scan.loadPack(1, item) }); n > 0 {
					t.Errorf("loadPack allocates %v times, want 0", n)
				}
			}
		})

		if entries != count {
			t.Errorf("scanned %d packs, want %d", entries, count)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
