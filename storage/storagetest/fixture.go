package storagetest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/storage"
)

// fixture is a reopenable store under test.
type fixture struct {
	testing.TB
	storage.Store
	open Opener
	dir  string
}

func newFixture(t *testing.T, open Opener) *fixture {
	t.Helper()
	f := &fixture{TB: t, open: open, dir: t.TempDir()}
	f.start()
	t.Cleanup(func() {
		if err := f.Store.Close(); err != nil {
			t.Errorf("close store: %v", err)
		}
	})
	return f
}

func (f *fixture) start() {
	f.Helper()
	s, err := f.open(f.dir)
	if err != nil {
		f.Fatalf("open store: %v", err)
	}
	f.Store = s
}

// reopen closes and reopens the store, and checks that no replica is suspect.
func (f *fixture) reopen() {
	f.Helper()
	if err := f.Store.Close(); err != nil {
		f.Fatalf("close store: %v", err)
	}

	f.start()
	if bad := f.SuspectReplicas(); len(bad) > 0 {
		f.Fatalf("suspect replicas after reopening: %v", bad)
	}
}

func (f *fixture) write(appends ...storage.Append) {
	f.Helper()
	if err := f.Write(appends); err != nil {
		f.Fatalf("write to store: %v", err)
	}
}

// checkDurable checks a replica's state and entries before and after reopening the store.
func (f *fixture) checkDurable(r storage.ReplicaID, state storage.State, want []*raftpb.Entry) {
	f.Helper()
	f.checkReplica(r, state, want)
	f.reopen()
	f.checkReplica(r, state, want)
}

func (f *fixture) checkReplica(r storage.ReplicaID, state storage.State, want []*raftpb.Entry) {
	f.Helper()
	if got := f.stateOf(r); got != state {
		f.Fatalf("state of replica %d:\n%+v, want\n%+v", r, got, state)
	}

	if len(want) == 0 {
		if state.Last != state.Start {
			f.Fatalf("invalid test: state %+v has entries, but none are expected", state)
		}
		return
	}

	got, err := f.Entries(r, state.Start.Index+1, state.Last.Index+1, 1<<62)
	if err != nil {
		f.Fatalf("read entries: %v", err)
	}
	if err := compareEntries(got, want); err != nil {
		f.Fatalf("read entries of replica %d: %v", r, err)
	}

	alloc := func(n int) []byte { return make([]byte, n) }
	got, err = storage.ReadEntries(f.Store, r, state.Start.Index+1, state.Last.Index+1, 1<<62,
		storage.ReadOptions{Alloc: alloc})
	if err == nil {
		err = compareEntries(got, want)
	}
	if err != nil {
		f.Fatalf("ReadEntries of replica %d: %v", r, err)
	}
}

func (f *fixture) stateOf(r storage.ReplicaID) storage.State {
	f.Helper()
	all, err := f.Replicas()
	if err != nil {
		f.Fatalf("list replicas: %v", err)
	}

	for _, s := range all {
		if s.Replica == r {
			return s
		}
	}
	f.Fatalf("replica %d is not among %v", r, all)
	return storage.State{}
}

func compareEntries(got, want []*raftpb.Entry) error {
	if len(got) != len(want) {
		return fmt.Errorf("%d entries, want %d", len(got), len(want))
	}

	for i := range got {
		g, w := got[i], want[i]
		samePosition := g.GetIndex() == w.GetIndex() && g.GetTerm() == w.GetTerm()
		if !samePosition || g.GetType() != w.GetType() || !bytes.Equal(g.Data, w.Data) {
			return fmt.Errorf("%d/%d of type %v and %d bytes, want %d/%d of type %v and %d bytes",
				g.GetIndex(), g.GetTerm(), g.GetType(),
				len(g.Data), w.GetIndex(), w.GetTerm(), w.GetType(), len(w.Data))
		}
	}
	return nil
}

const raftGroup = storage.RaftGroupID(70)

// bootstrapPosition is the initial position of all test logs.
var bootstrapPosition = storage.Position{Index: 10, Term: 5}

func bootstrapAppend(r storage.ReplicaID) storage.Append {
	return storage.Append{
		State: storage.State{
			RaftGroup: raftGroup,
			Replica:   r,
			Term:      5,
			Commit:    10,
			Start:     bootstrapPosition,
			Last:      bootstrapPosition,
		},
		Checkpoint: &storage.Checkpoint{
			Position: bootstrapPosition,
			Conf:     &raftpb.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}},
		},
	}
}

// makeEntries returns entries [lo, hi) in term, each with size bytes of distinct data.
func makeEntries(lo, hi, term uint64, size int) []*raftpb.Entry {
	var entries []*raftpb.Entry
	for i := lo; i < hi; i++ {
		entries = append(entries, &raftpb.Entry{
			Index: new(i),
			Term:  new(term),
			Type:  raftpb.EntryNormal.Enum(),
			Data:  entryData(i, term, size),
		})
	}
	return entries
}

// entryData returns incompressible data that is determined by index and term.
func entryData(index, term uint64, size int) []byte {
	if size == 0 {
		return nil
	}

	// This is a xorshift generator. Its state must not be zero, so the seed's lowest bit is set.
	x := ((index * 0x9E3779B97F4A7C15) ^ (term << 32)) | 1
	b := make([]byte, 0, size+8)
	for len(b) < size {
		x ^= x << 13
		x ^= x >> 7
		x ^= x << 17
		b = binary.LittleEndian.AppendUint64(b, x)
	}
	return b[:size:size]
}

// appendAfter returns an Append that adds entries to state s.
func appendAfter(s storage.State, entries ...*raftpb.Entry) storage.Append {
	last := entries[len(entries)-1]
	s.Last = storage.Position{Index: last.GetIndex(), Term: last.GetTerm()}
	s.Term = last.GetTerm()
	return storage.Append{State: s, Entries: entries}
}

func cloneEntries(entries []*raftpb.Entry) []*raftpb.Entry {
	out := make([]*raftpb.Entry, len(entries))
	for i, e := range entries {
		out[i] = proto.CloneOf(e)
	}
	return out
}
