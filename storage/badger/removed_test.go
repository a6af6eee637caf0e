package badger

import (
	"errors"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
)

// TestWhatWasRemovedIsAnID removes replicas. They take next to no memory, neither then nor after a
// restart, and are not taken for new ones.
func TestWhatWasRemovedIsAnID(t *testing.T) {
	const many = 50
	dir := t.TempDir()
	s := opened(t, dir)
	for r := range storage.ReplicaID(many) {
		first := newRetained(r+1, 8, 100).next(1)
		written(t, s, first)
		if r > 0 {
			written(t, s, storage.Append{State: first.State, Remove: true})
		}
	}
	look := func(when string) {
		t.Helper()
		if len(s.records) != 1 || len(s.sizes.replicas) != 1 {
			t.Errorf("%s: %d records and %d weights are kept of one replica", when, len(s.records), len(s.sizes.replicas))
		}
		err := s.Write([]storage.Append{newRetained(many, 8, 100).next(1)})
		if !errors.Is(err, storage.ErrRemoved) || !s.IsRemoved(many) || s.IsRemoved(1) || s.IsRemoved(many+1) {
			t.Errorf("%s: a replica that was removed begins anew: %v", when, err)
		}
	}
	look("at once")
	closed(t, s)
	s = opened(t, dir)
	defer closed(t, s)
	look("after a restart")
}

// TestWhatWasRemovedCostsNoStart reads the entries of a replica that was removed and that are not
// deleted yet, as a start does: there may be millions, and nothing is to be said of them.
func TestWhatWasRemovedCostsNoStart(t *testing.T) {
	const many = 1000
	s := opened(t, t.TempDir())
	defer closed(t, s)
	written(t, s, newRetained(1, many, 8).next(many))
	delete(s.records, 1)
	s.removed[1] = struct{}{}
	err := s.view(s.version, func(txn *badger.Txn) error {
		l, entries := &loader{Store: s, txn: txn}, 0
		l.scanPrefix('L', func(item *badger.Item) {
			if entries++; entries == many/2 {
				if n := testing.AllocsPerRun(10, func() { l.loadEntry(item) }); n > 0 {
					t.Errorf("an entry of it takes %v allocations", n)
				}
			}
		})
		if entries != many {
			t.Errorf("%d entries are there", entries)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
