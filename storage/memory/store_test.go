package memory

import (
	"cmp"
	"errors"
	"slices"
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

// checkLog verifies the last index of the only replica, and the number of unsynced writes.
func checkLog(t *testing.T, s *Store, wantLast uint64, wantPending int) {
	t.Helper()
	all, err := s.Replicas()
	if err != nil {
		t.Fatalf("Replicas: %v", err)
	}
	if len(all) != 1 {
		t.Fatalf("got replicas %+v, want exactly one", all)
	}

	if got := all[0].Last.Index; got != wantLast {
		t.Fatalf("got last index %d, want %d", got, wantLast)
	}
	if got := s.Pending(); got != wantPending {
		t.Fatalf("got %d unsynced writes, want %d", got, wantPending)
	}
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
	checkLog(t, s, 16, 3)

	// Only the first of the three writes survives.
	s.Sync(1)
	s.Crash()
	checkLog(t, s, 12, 0)
	if suspects := s.SuspectReplicas(); len(suspects) != 0 {
		t.Fatalf("got suspect replicas %v after the crash, want none", suspects)
	}
	if _, err := s.Entries(1, 13, 14, 1); !errors.Is(err, storage.ErrOutOfRange) {
		t.Fatalf("read dropped entry = %v, want ErrOutOfRange", err)
	}

	// The log continues from the surviving entries.
	state.Last.Index = 12
	mustWrite(t, s, appendN(state, 1))
	s.Sync(1)
	s.Crash()
	checkLog(t, s, 13, 0)
}

func TestInjectedCorruption(t *testing.T) {
	for _, c := range []struct {
		name    string
		corrupt func(*Store)
		suspect bool
	}{
		{name: "an old entry corrupt", corrupt: func(s *Store) { s.CorruptEntry(1, 11) }, suspect: false},
		{name: "the last entry corrupt", corrupt: func(s *Store) { s.CorruptEntry(1, 20) }, suspect: true},
		{name: "an old entry lost", corrupt: func(s *Store) { s.LoseEntry(1, 11) }, suspect: true},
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
				t.Fatalf("after the crash: got suspicion %v, want ErrCorrupt: %t", err, c.suspect)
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
		t.Fatalf("Write returned %v, want the injected error %v", err, full)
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
	err := storage.Verify(t.Context(), s, func(v storage.VerifyProgress) { got = cmp.Or(v.Report, got) })
	if err != nil {
		t.Fatal(err)
	}

	if len(got.Corruptions) != 4 {
		t.Fatalf("got corruptions %q, want 4", got.Corruptions)
	}
	if want := "entry 100 "; !strings.Contains(got.Corruptions[2], want) {
		t.Errorf("got third corruption %q, want it to contain %q", got.Corruptions[2], want)
	}
	if got.Bytes != 196 {
		t.Errorf("verified %d bytes, want 196 (one for each intact entry)", got.Bytes)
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

	// The second write, which has entries of both replicas, is torn.
	if torn := s.CrashWithTornWrite(1); !slices.Equal(torn, []storage.ReplicaID{1, 2}) {
		t.Fatalf("torn replicas = %v, want [1 2]", torn)
	}
	suspects := s.SuspectReplicas()
	if len(suspects) != 2 {
		t.Fatalf("got suspect replicas %v, want 2", suspects)
	}
	if !errors.Is(suspects[1], storage.ErrCorrupt) {
		t.Fatalf("replica 1 is suspect with %v, want ErrCorrupt", suspects[1])
	}

	// In a new store, the second write only raises the term.
	s = New()
	one = bootstrapReplica(t, s, 1)
	s.DelaySync()
	a = appendN(one, 2)
	mustWrite(t, s, a)
	a.State.Term++
	mustWrite(t, s, storage.Append{State: a.State})

	if torn := s.CrashWithTornWrite(1); len(torn) != 0 {
		t.Fatalf("torn replicas = %v, want none", torn)
	}
	checkLog(t, s, 12, 0)
	if got, _ := s.State(Durable, 1); got.Term != one.Term {
		t.Fatalf("got term %d from a dropped write, want %d", got.Term, one.Term)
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
	if err != nil {
		t.Fatalf("Replicas: %v", err)
	}
	if len(states) != int(last) {
		t.Fatalf("got %d replicas, want %d", len(states), last)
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
		clone := cloneEntry(e)

		want := proto.CloneOf(e)
		if !proto.Equal(clone, want) {
			t.Errorf("got clone %v, want %v", clone, want)
		}
		if (clone.Data == nil) != (want.Data == nil) {
			t.Errorf("the clone of %v has data %#v, want %#v", e, clone.Data, want.Data)
		}

		for i := range e.Data {
			e.Data[i]++
			if clone.Data[i] == e.Data[i] {
				t.Errorf("the copy of %v shares its data", e)
			}
		}
	}
}
