package memory

import (
	"cmp"
	"errors"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestContract(t *testing.T) {
	stores := map[string]*Store{}
	storagetest.Run(t, longtest.Size(25, 100), func(dir string) (storage.Store, error) {
		if s, ok := stores[dir]; ok {
			s.Reopen()
			return s, nil
		}
		stores[dir] = New()
		return stores[dir], nil
	})
}

// TestContractDelayed runs the contract tests with syncs delayed until Close.
func TestContractDelayed(t *testing.T) {
	longtest.Require(t)
	stores := map[string]*Store{}
	storagetest.Run(t, 100, func(dir string) (storage.Store, error) {
		if s, ok := stores[dir]; ok {
			s.Reopen()
			return s, nil
		}
		stores[dir] = New()
		stores[dir].DelaySync()
		return stores[dir], nil
	})
}

func bootstrapReplica(t *testing.T, s *Store, r storage.ReplicaID) storage.State {
	t.Helper()
	p := storage.Position{Index: 10, Term: 5}
	state := storage.State{RaftGroup: 1, Replica: r, Start: p, Last: p}
	mustWrite(t, s, storage.Append{
		State:      state,
		Checkpoint: &storage.Checkpoint{Position: p, Conf: &raftpb.ConfState{}},
	})
	return state
}

func mustWrite(t *testing.T, s *Store, a ...storage.Append) {
	t.Helper()
	if err := s.Write(a); err != nil {
		t.Fatal(err)
	}
}

func appendN(s storage.State, n int) storage.Append {
	a := storage.Append{State: s}
	for range n {
		a.State.Last.Index++
		a.Entries = append(a.Entries, &raftpb.Entry{
			Index: new(a.State.Last.Index), Term: new(a.State.Last.Term), Data: []byte("x"),
		})
	}
	return a
}

func lastIndex(t *testing.T, s *Store) uint64 {
	t.Helper()
	all, err := s.Replicas()
	if err != nil || len(all) != 1 {
		t.Fatalf("%v, %v", all, err)
	}
	return all[0].Last.Index
}

func TestCrashDropsUnsyncedWrites(t *testing.T) {
	s := New()
	state := bootstrapReplica(t, s, 1)
	s.DelaySync()
	for range 3 {
		a := appendN(state, 2)
		mustWrite(t, s, a)
		state = a.State
	}
	if lastIndex(t, s) != 16 || s.Pending() != 3 {
		t.Fatalf("last %d, pending %d", lastIndex(t, s), s.Pending())
	}
	s.Sync(1)
	s.Crash()
	if lastIndex(t, s) != 12 || s.Pending() != 0 || len(s.SuspectReplicas()) != 0 {
		t.Fatalf("after the crash: last %d, pending %d, suspect %v", lastIndex(t, s), s.Pending(), s.SuspectReplicas())
	}
	if _, err := s.Entries(1, 13, 14, 1); !errors.Is(err, storage.ErrOutOfRange) {
		t.Fatalf("read dropped entry = %v, want ErrOutOfRange", err)
	}
	state.Last.Index = 12
	mustWrite(t, s, appendN(state, 1)) // continue from the surviving entries
	s.Sync(1)
	s.Crash()
	if lastIndex(t, s) != 13 {
		t.Fatalf("last %d, want 13", lastIndex(t, s))
	}
}

func TestInjectedCorruption(t *testing.T) {
	for _, c := range []struct {
		name    string
		corrupt func(*Store)
		suspect bool
	}{
		{"an old entry corrupt", func(s *Store) { s.CorruptEntry(1, 11) }, false},
		{"the last entry corrupt", func(s *Store) { s.CorruptEntry(1, 20) }, true},
		{"an old entry lost", func(s *Store) { s.LoseEntry(1, 11) }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := New()
			state := bootstrapReplica(t, s, 1)
			mustWrite(t, s, appendN(state, 10))
			c.corrupt(s)
			if _, err := s.Entries(1, 11, 21, 100); !errors.Is(err, storage.ErrCorrupt) {
				t.Fatalf("read: %v, want ErrCorrupt", err)
			}
			s.Crash()
			if err := s.SuspectReplicas()[1]; errors.Is(err, storage.ErrCorrupt) != c.suspect {
				t.Fatalf("suspect: %v, want %v", err, c.suspect)
			}
			if c.suspect {
				checkSuspectUnavailable(t, s, state)
			}
		})
	}
}

func checkSuspectUnavailable(t *testing.T, s *Store, state storage.State) {
	t.Helper()
	if all, _ := s.Replicas(); len(all) != 0 {
		t.Fatalf("replica list %v includes a suspect replica", all)
	}
	if err := s.Write([]storage.Append{appendN(state, 1)}); !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("a write to a suspect replica: %v, want ErrCorrupt", err)
	}
	mustWrite(t, s, storage.Append{State: state, Remove: true})
	if len(s.SuspectReplicas()) != 0 {
		t.Fatalf("got suspect replicas %v after removal, want none", s.SuspectReplicas())
	}
}

func TestFailWrites(t *testing.T) {
	s, full := New(), errors.New("full")
	state := bootstrapReplica(t, s, 1)
	s.FailWrites(full)
	if err := s.Write([]storage.Append{appendN(state, 1)}); err != full {
		t.Fatalf("%v, want %v", err, full)
	}
	s.FailWrites(nil)
	mustWrite(t, s, appendN(state, 1))
}

// Verify continues after the first corrupt entry.
func TestVerifyReportsEveryCorruptEntry(t *testing.T) {
	s := New()
	state := bootstrapReplica(t, s, 1)
	mustWrite(t, s, appendN(state, 200))
	for _, i := range []uint64{11, 12, 100, 210} {
		s.CorruptEntry(1, i)
	}
	var got *storage.ReplicaReport
	if err := storage.Verify(t.Context(), s,
		func(v storage.VerifyProgress) { got = cmp.Or(v.Report, got) }); err != nil {
		t.Fatal(err)
	}
	if len(got.Corruptions) != 4 || got.Bytes != 196 || !strings.Contains(got.Corruptions[2], "entry 100 ") {
		t.Fatalf("%+v", got)
	}
}

// A torn write makes the replicas that lost entries suspect. A torn write without entries is
// dropped.
func TestCrashWithTornWrite(t *testing.T) {
	s := New()
	one, two := bootstrapReplica(t, s, 1), bootstrapReplica(t, s, 2)
	s.DelaySync()
	a, b := appendN(one, 2), appendN(two, 2)
	mustWrite(t, s, a)
	mustWrite(t, s, appendN(a.State, 4), b)
	mustWrite(t, s, appendN(b.State, 1))
	if torn := s.CrashWithTornWrite(1); len(torn) != 2 || torn[0] != 1 || torn[1] != 2 {
		t.Fatalf("torn replicas = %v, want [1 2]", torn)
	}
	if bad := s.SuspectReplicas(); len(bad) != 2 || !errors.Is(bad[1], storage.ErrCorrupt) {
		t.Fatalf("suspect: %v", bad)
	}

	s = New()
	one = bootstrapReplica(t, s, 1)
	s.DelaySync()
	a = appendN(one, 2)
	mustWrite(t, s, a)
	a.State.Term++
	mustWrite(t, s, storage.Append{State: a.State})
	if torn := s.CrashWithTornWrite(1); len(torn) != 0 || lastIndex(t, s) != 12 || s.Pending() != 0 {
		t.Fatalf("torn: %v, last %d, pending %d", torn, lastIndex(t, s), s.Pending())
	}
	if got, _ := s.State(Durable, 1); got.Term != one.Term {
		t.Fatalf("term %d from a dropped write survived", got.Term)
	}
}

// The replicas do not fit in one transaction.
func TestMarkRestoredWithManyReplicas(t *testing.T) {
	s, last := New(), storage.ReplicaID(3000)
	if err := s.WriteNode(storage.Node{NodeID: 1}); err != nil {
		t.Fatal(err)
	}
	for r := range last {
		bootstrapReplica(t, s, r+1)
	}
	if _, err := storage.MarkRestored(s, 0); err != nil {
		t.Fatal(err)
	}
	states, err := s.Replicas()
	if err != nil || len(states) != int(last) {
		t.Fatalf("%d replicas: %v", len(states), err)
	}
	for _, state := range states {
		if state.Term == 0 {
			t.Fatalf("term was not raised: %+v", state)
		}
	}
}

// A clone preserves unset fields and does not share data.
func TestCloneEntry(t *testing.T) {
	kind := raftpb.EntryConfChangeV2
	for _, e := range []*raftpb.Entry{
		{},
		{Index: new(uint64(7)), Data: []byte{}},
		{Index: new(uint64(7)), Term: new(uint64(3)), Type: &kind, Data: []byte("x")},
	} {
		c := cloneEntry(e)
		if want := proto.CloneOf(e); !proto.Equal(c, want) || (c.Data == nil) != (want.Data == nil) {
			t.Errorf("the copy of %v is %v", e, c)
		}
		for i := range e.Data {
			if e.Data[i]++; c.Data[i] == e.Data[i] {
				t.Errorf("the copy of %v shares its data", e)
			}
		}
	}
}
