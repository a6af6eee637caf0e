package replica

import (
	"slices"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// These estimate the memory that a pending write needs in addition to its data. This overhead
// dominates for small records.
const (
	writeOverheadBytes = 1024
	entryOverheadBytes = 128
)

// unwrittenStore is the store of one partition replica. It also serves the committed entries that
// the replica has applied before its disk has them (see raft.Unwritten). Raft and all views read
// through it, so no reader can take such an entry for lost.
//
// Reads are safe for concurrent use. Only the actor may call the other methods.
type unwrittenStore struct {
	storage.Store
	loan cacheLoan

	mu      sync.Mutex
	entries []*raftpb.Entry // consecutive; the store has all earlier entries
}

func unwrittenBytes(entries []*raftpb.Entry) int64 {
	n := int64(writeOverheadBytes)
	for _, e := range entries {
		n += entryOverheadBytes + int64(len(e.Data))
	}
	return n
}

// Hold implements raft.Unwritten.
func (s *unwrittenStore) Hold(entries []*raftpb.Entry) bool {
	before := s.loan.bytes
	wanted := uint64(before + unwrittenBytes(entries))
	if s.loan.resize(wanted) < wanted {
		s.loan.resize(uint64(before))
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries = append(s.entries, entries...)
	return true
}

// Release implements raft.Unwritten.
func (s *unwrittenStore) Release(entries []*raftpb.Entry) {
	s.loan.resize(uint64(s.loan.bytes - unwrittenBytes(entries)))

	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.entries[:len(entries)])
	s.entries = s.entries[len(entries):]
	if len(s.entries) == 0 {
		s.entries = nil
	}
}

// returnLoan returns the memory of a replica that has stopped. Its last view can still be read.
func (s *unwrittenStore) returnLoan() { s.loan.resize(0) }

// Entries implements storage.Store.
func (s *unwrittenStore) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	return s.ReadEntries(r, lo, hi, maxBytes, storage.ReadOptions{})
}

// ReadEntries implements storage.OptionReader. The result has either stored or unwritten entries.
func (s *unwrittenStore) ReadEntries(
	r storage.ReplicaID, lo, hi, maxBytes uint64, o storage.ReadOptions,
) ([]*raftpb.Entry, error) {
	entries, storedEnd := s.readUnwritten(lo, hi, maxBytes)
	if len(entries) > 0 {
		return entries, nil
	}
	return storage.ReadEntries(s.Store, r, lo, storedEnd, maxBytes, o)
}

// readUnwritten returns a prefix of the entries [lo, hi) if the first is unwritten. Otherwise, it
// returns the end of the part that the store must supply.
func (s *unwrittenStore) readUnwritten(lo, hi, maxBytes uint64) (entries []*raftpb.Entry, storedEnd uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if len(s.entries) == 0 || lo >= hi {
		return nil, hi
	}
	first, count := s.entries[0].GetIndex(), uint64(len(s.entries))
	if lo < first {
		return nil, min(hi, first)
	}

	wanted := s.entries[min(lo-first, count):min(hi-first, count)]
	var bytes uint64
	for i, e := range wanted {
		bytes += uint64(len(e.Data))
		if i > 0 && bytes > maxBytes {
			return slices.Clone(wanted[:i]), hi
		}
	}
	return slices.Clone(wanted), hi
}
