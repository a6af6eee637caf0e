package badger

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// TestLargeEntriesAreReadPastBadger: they lie in the memory of whoever reads them, and are what was
// written, at every size at which Badger writes its own numbers in another length.
func TestLargeEntriesAreReadPastBadger(t *testing.T) {
	dir := t.TempDir()
	s := opened(t, dir)
	defer closed(t, s)
	sizes := []int{1, 100, minLargeValueBytes - 100, minLargeValueBytes, 200_000, 1 << 20, 3 << 20}
	for _, edge := range []int{1 << 14, 1 << 21} { // where a length takes a byte more
		for n := edge - 3; n < edge+3; n++ {
			sizes = append(sizes, n-sealBytes-entryHeaderBytes)
		}
	}
	l := newRetained(1, uint64(len(sizes)), 0)
	for i, n := range sizes {
		l.data = bytes.Repeat([]byte{byte(i + 1)}, n)
		written(t, s, l.next(1))
	}
	given := 0
	room := func(n int) []byte { given += n; return bytes.Repeat([]byte{0xee}, n) }
	end := l.state.Last.Index + 1
	entries, err := s.EntriesWithAlloc(1, 11, end, 1<<62, room)
	if err != nil || len(entries) != len(sizes) {
		t.Fatalf("%d entries of %d: %v", len(entries), len(sizes), err)
	}
	large := 0
	for i, n := range sizes {
		if !bytes.Equal(entries[i].Data, bytes.Repeat([]byte{byte(i + 1)}, n)) {
			t.Errorf("the entry of %d bytes is another one", n)
		}
		if n >= minLargeValueBytes {
			large += n + sealBytes + entryHeaderBytes
		}
	}
	if given != large {
		t.Errorf("room was asked for %d bytes, and the large entries have %d", given, large)
	}
	fits(t, s, sizes)
}

// fits asks for as much as the first entries have, and for a byte less.
func fits(t *testing.T, s *Store, sizes []int) {
	t.Helper()
	sum := uint64(0)
	for i, n := range sizes {
		sum += uint64(n)
		for less := range uint64(2) {
			entries, err := s.Entries(1, 11, 11+uint64(len(sizes)), sum-less)
			if want := max(i+1-int(less), 1); err != nil || len(entries) != want {
				t.Fatalf("%d entries fit into %d bytes, want %d: %v", len(entries), sum-less, want, err)
			}
		}
	}
}

// TestAFileThatCannotBeReadIsReadThroughBadger: it may be gone by the time that it is opened, and
// what is not whole there is judged by what Badger has.
func TestAFileThatCannotBeReadIsReadThroughBadger(t *testing.T) {
	s := opened(t, t.TempDir())
	defer closed(t, s)
	l := newRetained(1, 10, 100_000)
	written(t, s, l.next(3))
	for what, dir := range map[string]string{"no file": t.TempDir(), "another file": elsewhere(t)} {
		err := s.readReplica(1, func(txn *badger.Txn, h replicaRecord) error {
			r := &entryReader{txn: txn, state: h.State, log: files.NewLog(dir), maps: files.NewMaps(s.db, new(files.Doubt)), alloc: func(n int) []byte { return make([]byte, n) }}
			defer r.log.Close()
			entries, err := r.readRange(11, 14, 1<<20)
			if len(entries) != 3 || !same(entries, l.data) {
				t.Errorf("%s: %d entries were read", what, len(entries))
			}
			return err
		})
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// TestASectorThatCannotBeReadIsDamage cuts a file off that Badger has mapped: who reads there is
// sent the signal of a sector that the disk cannot read, which ends a process that does not expect
// it.
func TestASectorThatCannotBeReadIsDamage(t *testing.T) {
	s := opened(t, t.TempDir())
	defer closed(t, s)
	whole, small, large := newRetained(1, 1<<40, 2<<10), newRetained(2, 1<<40, 2<<10), newRetained(3, 1<<40, minLargeValueBytes)
	a := small.next(10)
	a.Checkpoint = &storage.Checkpoint{Position: a.State.Start, Conf: &raftpb.ConfState{}, Machine: make([]byte, 2<<10)}
	// The values of one write lie in any order, so the cut goes through one that is of no use.
	between := newRetained(4, 1<<40, 8<<10)
	written(t, s, whole.next(10))
	written(t, s, between.next(1))
	written(t, s, a, large.next(1))
	written(t, s, storage.Append{State: between.state, Remove: true})
	if err := os.Truncate(files.Newest(s.options.Dir, "*.vlog"), 24<<10); err != nil {
		t.Fatal(err)
	}
	if entries, err := s.Entries(1, 11, 21, 1<<20); err != nil || !same(entries, whole.data) {
		t.Errorf("what lies elsewhere: %d entries, %v", len(entries), err)
	}
	for r, last := range map[storage.ReplicaID]uint64{2: 20, 3: 11} {
		if _, err := s.Entries(r, last, last+1, 1<<20); !errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("an entry of replica %d that cannot be read: %v", r, err)
		}
	}
	if _, err := s.Checkpoint(2); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("a checkpoint that cannot be read: %v", err)
	}
	if err := s.load(); err != nil || len(s.suspect) != 2 {
		t.Errorf("a store with such sectors opens with %v suspect: %v", s.suspect, err)
	}
}

// elsewhere returns a directory with a value log of zeros.
func elsewhere(t *testing.T) string {
	dir := t.TempDir()
	for _, name := range []string{"000001.vlog", "000002.vlog"} {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, 1<<20), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func same(entries []*raftpb.Entry, data []byte) bool {
	for _, e := range entries {
		if !bytes.Equal(e.Data, data) {
			return false
		}
	}
	return true
}
