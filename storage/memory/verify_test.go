package memory

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// replacing is the store of a running node: a replica in which damage was met is gone so many
// reads later.
type replacing struct {
	*Store
	met   bool
	reads int
}

func (s *replacing) Entries(id storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	if s.met && s.reads == 0 {
		return nil, storage.ErrNotFound
	}
	entries, err := s.Store.Entries(id, lo, hi, maxBytes)
	if s.met {
		s.reads--
	}
	s.met = s.met || errors.Is(err, storage.ErrCorrupt)
	return entries, err
}

// Damage is told however soon after it was met its replica is replaced.
func TestVerifyTellsOfDamageThatIsGone(t *testing.T) {
	for reads := range 12 {
		s := &replacing{Store: sixEntries(t), reads: reads}
		s.Corrupt(1, 3)
		if told := damageOf(t, s); len(told) != 1 {
			t.Errorf("gone after %d reads: %q; want the one damaged entry", reads, told)
		}
	}
}

// misreading is a store whose first read fails, and whose replica goes after some more.
type misreading struct {
	*Store
	reads int
}

func (s *misreading) Entries(id storage.ReplicaID, lo, _, _ uint64) ([]*raftpb.Entry, error) {
	switch s.reads++; s.reads {
	case 1:
		return nil, storage.ErrCorrupt
	case 5:
		return nil, storage.ErrNotFound
	}
	return s.Store.Entries(id, lo, lo+1, 0)
}

func TestWhatWasReadAgainAndFoundWholeIsNoDamage(t *testing.T) {
	if told := damageOf(t, &misreading{Store: sixEntries(t)}); len(told) > 0 {
		t.Errorf("%q", told)
	}
}

func sixEntries(t *testing.T) *Store {
	t.Helper()
	a := storage.Append{State: storage.State{RaftGroup: 7, Replica: 1, Term: 1, Last: storage.Position{Index: 6, Term: 1}}}
	for index := range uint64(6) {
		a.Entries = append(a.Entries, &raftpb.Entry{Index: new(index + 1), Term: new(uint64(1)), Data: []byte("x")})
	}
	s := New()
	if err := s.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}
	return s
}

func damageOf(t *testing.T, s storage.Store) (told []string) {
	t.Helper()
	err := storage.Verify(t.Context(), s, func(v storage.VerifyProgress) {
		if v.Report != nil {
			told = append(told, v.Report.Corruptions...)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return told
}
