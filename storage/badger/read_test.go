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

// The entry sizes include each boundary of Badger's varint length encoding.
func TestLargeEntriesReadIntoCallerBuffers(t *testing.T) {
	o := testOptions(t, t.TempDir())
	o.Watermarks.FreePercent = 100 // prevents merges
	s := mustOpenWith(t, o)
	defer mustClose(t, s)

	sizes := []int{1, 100, minAllocBytes - 100, minAllocBytes, 200_000, 1 << 20, 3 << 20}
	for _, edge := range []int{1 << 14, 1 << 21} { // varint length boundaries
		for n := edge - 3; n < edge+3; n++ {
			sizes = append(sizes, n-packOf(1, 0, 1).headerBytes())
		}
	}

	l := newLogGenerator(1, uint64(len(sizes)), 0)
	for i, n := range sizes {
		l.data = bytes.Repeat([]byte{byte(i + 1)}, n)
		mustWrite(t, s, l.nextAppend(1))
	}

	allocated := 0
	alloc := func(n int) []byte {
		allocated += n
		return bytes.Repeat([]byte{0xee}, n)
	}
	end := l.state.Last.Index + 1
	entries, err := s.ReadEntries(1, 11, end, 1<<62, storage.ReadOptions{Alloc: alloc})
	if err != nil {
		t.Fatal(err)
	}
	if len(entries) != len(sizes) {
		t.Fatalf("got %d entries, want %d", len(entries), len(sizes))
	}

	// Only the packs of large entries use the caller's buffers.
	large := 0
	for i, n := range sizes {
		if want := bytes.Repeat([]byte{byte(i + 1)}, n); !bytes.Equal(entries[i].Data, want) {
			t.Errorf("%d-byte entry %s", n, describeDifference(entries[i].Data, want))
		}
		if n >= minAllocBytes {
			large += n + packOf(1, 0, 1).headerBytes()
		}
	}
	if allocated != large {
		t.Errorf("allocated %d bytes, want %d", allocated, large)
	}
	checkMaxBytes(t, s, sizes)
}

func TestPeekReturnsStartOfEntries(t *testing.T) {
	s := mustOpenWith(t, testOptions(t, t.TempDir()))
	defer mustClose(t, s)

	sizes := []int{0, 5, 100, 1 << 20}
	l := newLogGenerator(1, uint64(2*len(sizes)), 0)
	for i, n := range sizes {
		l.data = bytes.Repeat([]byte{byte(i + 1)}, n)
		mustWrite(t, s, l.nextAppend(2))
	}

	const peekBytes = 24
	entries, err := s.ReadEntries(1, 11, l.state.Last.Index+1, 1<<62, storage.ReadOptions{PeekBytes: peekBytes})
	if err != nil || len(entries) != 2*len(sizes) {
		t.Fatalf("got %d entries and error %v, want %d entries", len(entries), err, 2*len(sizes))
	}
	for i, e := range entries {
		if want := bytes.Repeat([]byte{byte(i/2 + 1)}, min(sizes[i/2], peekBytes)); !bytes.Equal(e.Data, want) {
			t.Errorf("entry %d: got %.40x, want %x", e.GetIndex(), e.Data, want)
		}
	}
}

// checkMaxBytes reads with maxBytes at, and one byte below, each cumulative entry size.
func checkMaxBytes(t *testing.T, s *Store, sizes []int) {
	t.Helper()
	sum := uint64(0)
	for i, n := range sizes {
		sum += uint64(n)
		for less := range uint64(2) {
			entries := mustRead(t, s, 1, 11, 11+uint64(len(sizes)), sum-less)
			if want := max(i+1-int(less), 1); len(entries) != want {
				t.Fatalf("%d entries fit into %d bytes, want %d", len(entries), sum-less, want)
			}
		}
	}
}

// If a value log file cannot be opened or read, the read is retried through Badger.
func TestDirectReadFallsBackToBadger(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	defer mustClose(t, s)
	l := newLogGenerator(1, 10, 100_000)
	mustWrite(t, s, l.nextAppend(3))

	for name, dir := range map[string]string{"no file": t.TempDir(), "empty file": emptyValueLogDir(t)} {
		err := s.readReplica(1, func(txn *badger.Txn, h replicaRecord) error {
			r := s.newLogReader(txn, h, nil)
			defer r.close()
			r.values = files.NewValueLogReader(dir)
			entries, err := r.read(indexRange{0, 11, 14}, 1<<20)
			checkEntries(t, name, entries, 3, l.data)
			return err
		})
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A read through Badger's mapping would raise SIGBUS after the truncation, as for an unreadable
// sector. The store must report corruption instead of crashing.
func TestUnreadableSectorIsCorruption(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	defer mustClose(t, s)
	intact := newLogGenerator(1, retainAll, 2<<10)
	small := newLogGenerator(2, retainAll, 2<<10)
	large := newLogGenerator(3, retainAll, minAllocBytes)
	a := small.nextAppend(10)
	a.Checkpoint = &storage.Checkpoint{
		Position: a.State.Start, Conf: &raftpb.ConfState{}, Machine: make([]byte, 2<<10),
	}

	// Values within a write are unordered, so truncate inside a separate, unused value.
	between := newLogGenerator(4, retainAll, 8<<10)
	mustWrite(t, s, intact.nextAppend(10))
	mustWrite(t, s, between.nextAppend(1))
	mustWrite(t, s, a, large.nextAppend(1))
	mustWrite(t, s, storage.Append{State: between.state, Remove: true})
	if err := os.Truncate(files.Newest(s.options.Dir, "*.vlog"), 24<<10); err != nil {
		t.Fatal(err)
	}

	checkEntries(t, "intact replica", mustRead(t, s, 1, 11, 21, 1<<20), 10, intact.data)
	for r, last := range map[storage.ReplicaID]uint64{2: 20, 3: 11} {
		if _, err := s.Entries(r, last, last+1, 1<<20); !errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("unreadable entry of replica %d: got %v, want ErrCorrupt", r, err)
		}
	}
	if _, err := s.Checkpoint(2); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("unreadable checkpoint: got %v, want ErrCorrupt", err)
	}

	if err := s.load(nil); err != nil {
		t.Fatalf("load = %v, want nil", err)
	}
	checkSuspect(t, s, "after the load", 2, 3)
}

// emptyValueLogDir returns a directory with empty value log files.
func emptyValueLogDir(t *testing.T) string {
	dir := t.TempDir()
	for _, name := range []string{"000001.vlog", "000002.vlog"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func allHaveData(entries []*raftpb.Entry, data []byte) bool {
	for _, e := range entries {
		if !bytes.Equal(e.Data, data) {
			return false
		}
	}
	return true
}
