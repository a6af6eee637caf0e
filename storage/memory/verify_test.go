package memory

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// replacingStore simulates a running node, which removes a replica a given number of reads after
// detecting corruption.
type replacingStore struct {
	*Store
	sawCorruption bool
	reads         int
}

func (s *replacingStore) Entries(id storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	if s.sawCorruption && s.reads == 0 {
		return nil, storage.ErrNotFound
	}
	entries, err := s.Store.Entries(id, lo, hi, maxBytes)
	if s.sawCorruption {
		s.reads--
	}
	s.sawCorruption = s.sawCorruption || errors.Is(err, storage.ErrCorrupt)
	return entries, err
}

// Corruption is reported regardless of how quickly the replica is replaced.
func TestVerifyReportsCorruptionOfRemovedReplica(t *testing.T) {
	for reads := range 12 {
		s := &replacingStore{Store: newSixEntryStore(t), reads: reads}
		s.CorruptEntry(1, 3)

		if reported := verifyCorruptions(t, s); len(reported) != 1 {
			t.Errorf("removed after %d reads: got %q, want one corrupt entry", reads, reported)
		}
	}
}

// flakyStore fails the first read, and reports the replica as removed on the fifth.
type flakyStore struct {
	*Store
	reads int
}

func (s *flakyStore) Entries(id storage.ReplicaID, lo, _, _ uint64) ([]*raftpb.Entry, error) {
	switch s.reads++; s.reads {
	case 1:
		return nil, storage.ErrCorrupt
	case 5:
		return nil, storage.ErrNotFound
	}
	return s.Store.Entries(id, lo, lo+1, 0)
}

func TestVerifyIgnoresTransientCorruption(t *testing.T) {
	if reported := verifyCorruptions(t, &flakyStore{Store: newSixEntryStore(t)}); len(reported) > 0 {
		t.Errorf("got corruptions %q, want none", reported)
	}
}

func newSixEntryStore(t *testing.T) *Store {
	t.Helper()
	a := storage.Append{
		State: storage.State{RaftGroup: 7, Replica: 1, Term: 1, Last: storage.Position{Index: 6, Term: 1}},
	}
	for index := range uint64(6) {
		a.Entries = append(a.Entries, &raftpb.Entry{Index: new(index + 1), Term: new(uint64(1)), Data: []byte("x")})
	}

	s := New()
	if err := s.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}
	return s
}

func verifyCorruptions(t *testing.T, s storage.Store) (reported []string) {
	t.Helper()
	err := storage.Verify(t.Context(), s, func(v storage.VerifyProgress) {
		if v.Report != nil {
			reported = append(reported, v.Report.Corruptions...)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return reported
}

// unlistableStore rejects every read as out of range, and then fails to list its replicas.
type unlistableStore struct {
	*Store
	listErr error
}

var errListing = errors.New("listing failed")

func (s *unlistableStore) Entries(storage.ReplicaID, uint64, uint64, uint64) ([]*raftpb.Entry, error) {
	s.listErr = errListing
	return nil, storage.ErrOutOfRange
}

func (s *unlistableStore) Replicas() ([]storage.State, error) {
	if s.listErr != nil {
		return nil, s.listErr
	}
	return s.Store.Replicas()
}

// A failed listing must not be mistaken for the removal of a replica, which would pass unverified.
func TestVerifyReturnsListingErrorAfterTrim(t *testing.T) {
	s := &unlistableStore{Store: newSixEntryStore(t)}
	if err := storage.Verify(t.Context(), s, func(storage.VerifyProgress) {}); !errors.Is(err, errListing) {
		t.Errorf("got %v, want the error of the listing", err)
	}
}
