package wal

import (
	"fmt"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// smallEntryBytes returns the total data size of the entries below largeEntryBytes.
func (w *write) smallEntryBytes() (n int64) {
	for i := range w.appends {
		for _, e := range w.appends[i].Entries {
			if len(e.Data) < largeEntryBytes {
				n += int64(len(e.Data))
			}
		}
	}
	return n
}

// dataBytes is the data of a write's entries and checkpoints.
func (w *write) dataBytes() (n int64) {
	for i := range w.appends {
		n += w.appends[i].DataBytes()
		if c := w.appends[i].Checkpoint; c != nil {
			n += int64(len(c.Machine))
		}
	}
	return n
}

func (w *write) cost() storage.Cost { return costOf(w.appends) }

// step is what an append changes of its replica.
type step struct {
	after storage.ReplicaStatus
	cuts  bool // entries that are there are taken away
	trims bool // the log begins later
}

func newStep(before storage.ReplicaStatus, a *storage.Append) (step, error) {
	after, err := before.AfterAppend(a)
	return step{after, cutsOff(before.State, a), a.State.Start != before.State.Start}, err
}

// cutsOff reports whether an append takes away entries that are there.
func cutsOff(before storage.State, a *storage.Append) bool {
	return a.Remove || a.State.Generation != before.Generation || a.State.Start != before.Start || a.State.Last.Index < before.Last.Index ||
		len(a.Entries) > 0 && a.Entries[0].GetIndex() <= before.Last.Index
}

// decide returns what each append changes, if the write is one for the log. An error says that one
// may not follow; of what is not for the log Badger's store says so.
func (s *Store) decide(w write) (steps []step, small bool, err error) {
	if s.segments == nil || w.large() || w.node != nil && (s.node == nil || !badger.EqualExceptVersions(*w.node, *s.node)) {
		return nil, false, nil
	}
	return s.steps(w.appends)
}

// steps returns what each of the appends changes, one after the other; false if one is not for the
// log.
func (s *Store) steps(appends []storage.Append) (steps []step, all bool, err error) {
	steps = make([]step, len(appends))
	for i := range appends {
		a := &appends[i]
		before := s.held(a.State.Replica)
		for k := range i {
			if appends[k].State.Replica == a.State.Replica {
				before = steps[k].after
			}
		}
		if !plain(before, a) {
			return nil, false, nil
		}
		if steps[i], err = newStep(before, a); err != nil {
			return nil, false, fmt.Errorf("storage/wal: replica %d of shard %d: %w", a.State.Replica, a.State.RaftGroup, err)
		}
	}
	return steps, true, nil
}

// plain reports whether an append concerns but the log that a known replica has: such appends make
// one, however many there are.
func plain(before storage.ReplicaStatus, a *storage.Append) bool {
	return before.Known && !before.Suspect && !a.Remove && !a.Quarantine && len(a.NextEntries) == 0 &&
		a.State.Generation == before.State.Generation && a.State.Next == before.State.Next
}

// held returns what is newest of a replica. The caller writes, or nobody does.
func (s *Store) held(r storage.ReplicaID) storage.ReplicaStatus {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.heldNow(r)
}

// heldNow is held for who has mu.
func (s *Store) heldNow(r storage.ReplicaID) storage.ReplicaStatus {
	if c := s.newest(r); c != nil {
		return c.held
	}
	return s.below.ReplicaStatus(r)
}

// newest returns what lies ahead of a replica, nil if nothing does. The caller holds mu.
func (s *Store) newest(r storage.ReplicaID) *change {
	if c := s.fresh.changed[r]; c != nil {
		return c
	}
	if s.older != nil {
		return s.older.changed[r]
	}
	return nil
}
