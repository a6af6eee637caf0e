package storagetest

import (
	"os"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// regenerateEntries rebuilds entries from their indexes, terms and sizes, for comparison.
func regenerateEntries(entries []*raftpb.Entry) []*raftpb.Entry {
	var out []*raftpb.Entry
	for _, e := range entries {
		out = append(out, makeEntries(e.GetIndex(), e.GetIndex()+1, e.GetTerm(), len(e.Data))...)
	}
	return out
}

// modelReplica is the expected state of a replica.
type modelReplica struct {
	state      storage.State
	entries    map[uint64]*raftpb.Entry
	checkpoint *storage.Checkpoint
	next       []*raftpb.Entry // in the next generation
	removed    bool
}

// model pairs a store with its expected state. Its exported methods are rapid state machine
// actions.
type model struct {
	open     Opener
	dir      string
	store    storage.Store
	replicas map[storage.ReplicaID]*modelReplica
	term     uint64
	group    []storage.Append // not written yet
}

// testModel performs random actions on a store and a map, and compares the two after each.
func testModel(t *testing.T, cases int, open Opener) {
	proptest.Check(t, cases, func(t *rapid.T) {
		dir, err := os.MkdirTemp("", "store")
		if err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(dir)

		m := &model{open: open, dir: dir, replicas: map[storage.ReplicaID]*modelReplica{}, term: 5}
		m.start(t)
		defer func() { m.store.Close() }()
		t.Repeat(rapid.StateMachineActions(m))
	})
}

func (m *model) start(t *rapid.T) {
	s, err := m.open(m.dir)
	if err != nil {
		t.Fatal(err)
	}
	m.store = s
}

// pickReplica returns a random live replica, bootstrapping it if necessary.
func (m *model) pickReplica(t *rapid.T) *modelReplica {
	id := storage.ReplicaID(rapid.IntRange(1, 3).Draw(t, "replica"))

	// The store rejects writes to a removed replica, so its ID cannot be reused.
	for m.replicas[id] != nil && m.replicas[id].removed {
		id += 3
	}
	if r := m.replicas[id]; r != nil {
		return r
	}

	a := bootstrapAppend(id)
	r := &modelReplica{state: a.State, entries: map[uint64]*raftpb.Entry{}, checkpoint: a.Checkpoint}
	m.replicas[id] = r
	m.group = append(m.group, a)
	return r
}

// queueAppend adds an append with the replica's current state to the pending write.
func (m *model) queueAppend(r *modelReplica, entries []*raftpb.Entry, c *storage.Checkpoint) {
	m.group = append(m.group, storage.Append{
		State: r.state, Entries: entries, Checkpoint: c, Cold: len(m.group)%2 == 0,
	})
}

// put makes entries part of the model's log.
func (r *modelReplica) put(entries []*raftpb.Entry) {
	for _, e := range entries {
		r.entries[e.GetIndex()] = e
	}
	last := entries[len(entries)-1]
	r.state.Last = storage.Position{Index: last.GetIndex(), Term: last.GetTerm()}
	r.state.Term = last.GetTerm()
	r.prune()
}

func (r *modelReplica) prune() {
	for i := range r.entries {
		if i <= r.state.Start.Index || i > r.state.Last.Index {
			delete(r.entries, i)
		}
	}
}

// positionAt returns the position of an index of the log.
func (r *modelReplica) positionAt(index uint64) storage.Position {
	if index == r.state.Start.Index {
		return r.state.Start
	}
	return storage.Position{Index: index, Term: r.entries[index].GetTerm()}
}

var sizes = rapid.SampledFrom([]int{0, 1, 500, 1100, 30_000})

// Append adds entries at the end, or over the tail above the checkpoint.
func (m *model) Append(t *rapid.T) {
	r := m.pickReplica(t)
	m.term++
	lo := rapid.Uint64Range(max(r.checkpoint.Index, r.state.Start.Index)+1, r.state.Last.Index+1).Draw(t, "from")
	n := rapid.Uint64Range(1, 12).Draw(t, "entries")
	entries := makeEntries(lo, lo+n, m.term, sizes.Draw(t, "size"))

	r.put(entries)
	m.queueAppend(r, entries, nil)
}

// Truncate truncates the log without adding entries.
func (m *model) Truncate(t *rapid.T) {
	r := m.pickReplica(t)
	r.state.Last = r.positionAt(rapid.Uint64Range(r.checkpoint.Index, r.state.Last.Index).Draw(t, "last"))
	r.prune()
	m.queueAppend(r, nil, nil)
}

// Vote updates only the hard state.
func (m *model) Vote(t *rapid.T) {
	r := m.pickReplica(t)
	m.term++
	r.state.Term = m.term
	r.state.Vote = rapid.Uint64Range(0, 3).Draw(t, "vote")
	m.queueAppend(r, nil, nil)
}

// Checkpoint replaces the checkpoint and may trim up to it.
func (m *model) Checkpoint(t *rapid.T) {
	r := m.pickReplica(t)
	p := r.positionAt(rapid.Uint64Range(r.checkpoint.Index, r.state.Last.Index).Draw(t, "checkpoint"))
	r.checkpoint = checkpointAt(p.Index, p.Term, entryData(p.Index, p.Term, sizes.Draw(t, "size")))
	r.state.Start = r.positionAt(rapid.Uint64Range(r.state.Start.Index, p.Index).Draw(t, "start"))
	r.prune()
	m.queueAppend(r, nil, r.checkpoint)
}

// Snapshot replaces the whole log by a position above it.
func (m *model) Snapshot(t *rapid.T) {
	r := m.pickReplica(t)
	m.term++

	p := storage.Position{Index: r.state.Last.Index + rapid.Uint64Range(0, 5).Draw(t, "ahead"), Term: m.term}
	r.checkpoint = checkpointAt(p.Index, p.Term, nil)
	if rapid.Bool().Draw(t, "generation") {
		r.state.Generation++
		r.state.Next = storage.LogRange{}
		r.next = nil
	}

	r.state.Start = p
	r.state.Last = p
	r.state.Term = p.Term
	r.prune()
	m.queueAppend(r, nil, r.checkpoint)
}

// StageEntries extends the next generation or restarts it at a random position.
func (m *model) StageEntries(t *rapid.T) {
	r := m.pickReplica(t)
	m.term++

	next := &r.state.Next
	if len(r.next) == 0 || rapid.IntRange(0, 3).Draw(t, "anew") == 0 {
		p := storage.Position{Index: rapid.Uint64Range(1, 60).Draw(t, "behind"), Term: m.term}
		*next = storage.LogRange{Start: p, Last: p}
		r.next = nil
	}

	lo := next.Last.Index + 1
	entries := makeEntries(lo, lo+rapid.Uint64Range(1, 12).Draw(t, "entries"), m.term, sizes.Draw(t, "size"))
	next.Last = storage.Position{Index: entries[len(entries)-1].GetIndex(), Term: m.term}
	r.next = append(r.next, entries...)
	m.group = append(m.group, storage.Append{State: r.state, NextEntries: entries})
}

// DiscardStaged discards the next generation.
func (m *model) DiscardStaged(t *rapid.T) {
	r := m.pickReplica(t)
	r.state.Next = storage.LogRange{}
	r.next = nil
	m.queueAppend(r, nil, nil)
}

// ActivateStaged makes a range of the next generation the current log.
func (m *model) ActivateStaged(t *rapid.T) {
	r := m.pickReplica(t)
	if len(r.next) == 0 {
		t.Skip("no staged entries")
	}

	next := r.state.Next
	last := rapid.Uint64Range(next.Start.Index+1, next.Last.Index).Draw(t, "last")
	start := rapid.Uint64Range(next.Start.Index, last-1).Draw(t, "start")

	r.entries = map[uint64]*raftpb.Entry{}
	for _, e := range r.next {
		r.entries[e.GetIndex()] = e
	}
	r.state.Start, r.state.Last = next.Start, next.Last
	r.state.Start, r.state.Last = r.positionAt(start), r.positionAt(last)

	r.state.Generation++
	r.state.Next = storage.LogRange{}
	r.next = nil
	r.checkpoint = checkpointAt(last, r.state.Last.Term, nil)
	r.prune()
	m.queueAppend(r, nil, r.checkpoint)
}

// Remove removes a replica.
func (m *model) Remove(t *rapid.T) {
	r := m.pickReplica(t)
	m.group = append(m.group, storage.Append{
		State: storage.State{RaftGroup: raftGroup, Replica: r.state.Replica}, Remove: true,
	})
	*r = modelReplica{removed: true}
}

// Reclaim runs one step of deferred cleanup.
func (m *model) Reclaim(t *rapid.T) {
	m.Check(t)
	if s, ok := m.store.(storage.Reclaimer); ok {
		if _, err := s.Reclaim(); err != nil {
			t.Fatal(err)
		}
	}
}

// Reopen closes the store and opens it again.
func (m *model) Reopen(t *rapid.T) {
	m.Check(t)
	if err := m.store.Close(); err != nil {
		t.Fatal(err)
	}

	m.start(t)
	if bad := m.store.SuspectReplicas(); len(bad) > 0 {
		t.Fatalf("got suspect replicas %v, want none", bad)
	}
}

// Check writes the pending appends and compares the store with the model. It randomly defers both
// to form larger writes.
func (m *model) Check(t *rapid.T) {
	if len(m.group) > 0 {
		if rapid.IntRange(0, 3).Draw(t, "join") == 0 && len(m.group) < 8 {
			return
		}
		if err := m.store.Write(m.group); err != nil {
			t.Fatal(err)
		}
		m.group = nil
	}
	m.compare(t)
}

func (m *model) compare(t *rapid.T) {
	all, err := m.store.Replicas()
	if err != nil {
		t.Fatal(err)
	}
	stored := map[storage.ReplicaID]storage.State{}
	for _, s := range all {
		stored[s.Replica] = s
	}

	for id, r := range m.replicas {
		s, ok := stored[id]
		wantStored := !r.removed
		if ok != wantStored || (ok && s != r.state) {
			t.Fatalf("replica %d is %+v (%v), want %+v (%v)", id, s, ok, r.state, !r.removed)
		}
		delete(stored, id)
		if !r.removed {
			r.compare(t, m.store)
		}
	}

	if len(stored) > 0 {
		t.Fatalf("unexpected replicas: %v", stored)
	}
}

func (r *modelReplica) compare(t *rapid.T, s storage.Store) {
	id := r.state.Replica
	c, err := s.Checkpoint(id)
	if err != nil || c.Position != r.checkpoint.Position || string(c.Machine) != string(r.checkpoint.Machine) {
		t.Fatalf("checkpoint of %d: %+v, %v, want %+v", id, c, err, r.checkpoint)
	}

	if r.state.Last == r.state.Start {
		return
	}
	got, err := s.Entries(id, r.state.Start.Index+1, r.state.Last.Index+1, 1<<62)
	if err != nil {
		t.Fatal(err)
	}

	var want []*raftpb.Entry
	for i := r.state.Start.Index + 1; i <= r.state.Last.Index; i++ {
		want = append(want, r.entries[i])
	}
	if err := compareEntries(got, want); err != nil {
		t.Fatalf("replica %d: stored entries differ from the model: %v", id, err)
	}
}
