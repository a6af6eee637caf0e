package memory

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// A full store rejects new data, preserves existing data, and accepts writes again after a trim.
func TestSetCapacity(t *testing.T) {
	s := New()
	p := storage.Position{Index: 10, Term: 5}
	state := storage.State{RaftGroup: 7, Replica: 1, Start: p, Last: p}
	write := func(entries ...*raftpb.Entry) error {
		a := storage.Append{State: state, Entries: entries}
		if n := len(entries); n > 0 {
			a.State.Last = storage.Position{Index: entries[n-1].GetIndex(), Term: 5}
		}
		err := s.Write([]storage.Append{a})
		if err == nil {
			state = a.State
		}
		return err
	}
	entry := func(i uint64) *raftpb.Entry {
		return &raftpb.Entry{Index: new(i), Term: new(uint64(5)), Data: make([]byte, 100)}
	}

	if space := s.DiskSpace(); space.Total != 0 {
		t.Fatalf("DiskSpace of unlimited store = %+v, want zero", space)
	}

	s.SetCapacity(250)
	if err := write(entry(11), entry(12)); err != nil {
		t.Fatalf("write within the capacity: %v", err)
	}
	if got, want := s.DiskSpace(), (storage.DiskSpace{Free: 50, Total: 250}); got != want {
		t.Fatalf("DiskSpace = %+v, want %+v", got, want)
	}

	if err := write(entry(13)); !errors.Is(err, ErrFull) {
		t.Fatalf("write beyond the capacity: got %v, want ErrFull", err)
	}

	s.Crash()
	entries, err := s.Entries(1, 11, 13, 1<<20)
	if err != nil {
		t.Fatalf("read after the crash: %v", err)
	}
	if len(entries) != 2 {
		t.Fatalf("got %d entries after the crash, want 2", len(entries))
	}

	// A full store accepts writes without entries, so a trim can free space.
	if err := write(); err != nil {
		t.Fatalf("state-only write: %v", err)
	}
	state.Start = storage.Position{Index: 11, Term: 5}
	if err := write(); err != nil {
		t.Fatalf("trim: %v", err)
	}
	if err := write(entry(13)); err != nil {
		t.Fatalf("write after the trim: %v", err)
	}
}
