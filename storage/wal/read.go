package wal

import (
	"bytes"
	"fmt"
	"math"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// readTries bounds how often a read begins anew because writes changed the log under it.
const readTries = 8

// Node implements storage.Store.
func (s *Store) Node() (storage.Node, error) {
	s.mu.RLock()
	for _, l := range []*layer{s.fresh, s.older} {
		if l != nil && l.node != nil {
			defer s.mu.RUnlock()
			return *l.node, nil
		}
	}
	s.mu.RUnlock()
	return s.below.Node()
}

// Replicas implements storage.Store.
func (s *Store) Replicas() ([]storage.State, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all, err := s.below.Replicas()
	for i := range all {
		if c := s.newest(all[i].Replica); c != nil {
			all[i] = c.State
		}
	}
	return all, err
}

// Checkpoint implements storage.Store.
func (s *Store) Checkpoint(r storage.ReplicaID) (*storage.Checkpoint, error) {
	s.mu.RLock()
	for _, l := range []*layer{s.fresh, s.older} {
		if l == nil || l.changed[r] == nil || l.changed[r].Checkpoint == nil {
			continue
		}
		c := *l.changed[r].Checkpoint
		s.mu.RUnlock()
		c.Conf, c.Machine = proto.CloneOf(c.Conf), bytes.Clone(c.Machine)
		return &c, nil
	}
	s.mu.RUnlock()
	return s.below.Checkpoint(r)
}

// Entries implements storage.Store. What lies ahead comes from memory, and the rest from Badger. A
// write that takes entries away may come between the two: then both are read anew, at last with the
// writer held up.
func (s *Store) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	return s.EntriesWithAlloc(r, lo, hi, maxBytes, nil)
}

// EntriesWithAlloc implements storage.Placer.
func (s *Store) EntriesWithAlloc(r storage.ReplicaID, lo, hi, maxBytes uint64, room func(int) []byte) ([]*raftpb.Entry, error) {
	read := reading{s.below, r, lo, hi, maxBytes, room}
	for range readTries {
		v := s.look(r)
		if v.none() {
			return read.entries()
		}
		entries, err := v.entries(read)
		if v.cuts%2 == 0 && s.look(r).cuts == v.cuts {
			return entries, err
		}
	}
	s.writer.Lock()
	defer s.writer.Unlock()
	if v := s.look(r); !v.none() {
		return v.entries(read)
	}
	return read.entries()
}

// reading is what is asked for.
type reading struct {
	below            *badger.Store
	replica          storage.ReplicaID
	lo, hi, maxBytes uint64
	room             func(int) []byte // for large entries; may be nil
}

// entries reads from Badger alone.
func (r reading) entries() ([]*raftpb.Entry, error) {
	return storage.EntriesWithAlloc(r.below, r.replica, r.lo, r.hi, r.maxBytes, r.room)
}

// ahead is what lay ahead of a replica at a moment.
type ahead struct {
	cuts  uint64    // the store's, then
	state [2]change // of the fresh layer and the older one
	there [2]bool
}

func (v *ahead) none() bool { return !v.there[0] && !v.there[1] }

func (s *Store) look(r storage.ReplicaID) (v ahead) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	v.cuts = s.cuts
	for i, l := range []*layer{s.fresh, s.older} {
		if l != nil && l.changed[r] != nil {
			v.state[i], v.there[i] = *l.changed[r], true
		}
	}
	return v
}

// entries reads from below and, behind that, from both layers.
func (v *ahead) entries(r reading) (entries []*raftpb.Entry, err error) {
	lo, hi := r.lo, r.hi
	state := v.state[0].State
	if !v.there[0] {
		state = v.state[1].State
	}
	if lo <= state.Start.Index || hi > state.Last.Index+1 || lo >= hi {
		return nil, fmt.Errorf("entries [%d, %d) of replica %d, which has (%d, %d]: %w", lo, hi, state.Replica, state.Start.Index, state.Last.Index, storage.ErrOutOfRange)
	}
	from := [2]uint64{hi, hi} // where the parts of the layers begin
	for i := range v.state {
		if i > 0 {
			from[i] = from[i-1]
		}
		if v.there[i] {
			from[i] = min(from[i], max(lo, v.state[i].from()))
		}
	}
	left := int64(min(r.maxBytes, math.MaxInt64))
	if lo < from[1] {
		r.hi = from[1]
		if entries, err = r.entries(); err != nil {
			return nil, err
		}
		if uint64(len(entries)) < from[1]-lo {
			return entries, nil
		}
		for _, e := range entries {
			left -= int64(len(e.Data))
		}
	}
	entries = copies(entries, v.state[1].Entries, from[1], from[0], &left)
	if uint64(len(entries)) < from[0]-lo {
		return entries, nil
	}
	return copies(entries, v.state[0].Entries, from[0], hi, &left), nil
}
