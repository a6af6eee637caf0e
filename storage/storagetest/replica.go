package storagetest

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/storage"
)

func checkpointAt(index, term uint64, machine []byte) *storage.Checkpoint {
	return &storage.Checkpoint{
		Position: storage.Position{Index: index, Term: term},
		Conf: &raftpb.ConfState{
			Voters:         []uint64{1, 2},
			VotersOutgoing: []uint64{1, 2, 3},
			LearnersNext:   []uint64{3},
			AutoLeave:      new(true),
		},
		Machine: machine,
	}
}

// testSnapshot resets the log to a later position in the same generation.
func testSnapshot(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	b := appendAfter(a.State, makeEntries(11, 31, 5, 2000)...)
	f.write(a, b)

	c := storage.Append{State: b.State, Checkpoint: checkpointAt(100, 8, []byte("m"))}
	c.State.Start = c.Checkpoint.Position
	c.State.Last = c.State.Start
	c.State.Term = 8
	c.State.Commit = 100
	f.write(c)
	f.checkDurable(1, c.State, nil)

	d := appendAfter(c.State, makeEntries(101, 105, 8, 2000)...)
	f.write(d)
	f.checkDurable(1, d.State, d.Entries)

	// Install a snapshot inside a conflicting tail.
	e := storage.Append{State: d.State, Checkpoint: checkpointAt(102, 9, nil)}
	e.State.Start = e.Checkpoint.Position
	e.State.Last = e.State.Start
	e.State.Term = 9
	f.write(e)
	f.checkDurable(1, e.State, nil)

	g := appendAfter(e.State, makeEntries(103, 104, 9, 2000)...)
	f.write(g)
	f.checkDurable(1, g.State, g.Entries)
}

// testGeneration switches to a new generation, whose log may start at a lower index.
func testGeneration(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	b := appendAfter(a.State, makeEntries(11, 31, 5, 2000)...)
	b.Checkpoint = checkpointAt(25, 5, nil)
	b.State.Start = storage.Position{Index: 10, Term: 5}
	f.write(a, b)

	c := appendAfter(b.State, makeEntries(3, 40, 7, 1500)...)
	c.State.Generation = 1
	c.State.Start = storage.Position{Index: 2, Term: 4}
	c.Checkpoint = checkpointAt(36, 7, nil)
	f.write(c)
	f.checkDurable(1, c.State, c.Entries)
	f.reclaimAll()
	f.checkDurable(1, c.State, c.Entries)
}

func testCheckpoint(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	b := appendAfter(a.State, makeEntries(11, 31, 5, 10)...)
	f.write(a, b)

	for i, size := range []int{0, 10, 5000, 4 << 20, 9<<20 + 1, 20, 0} {
		want := checkpointAt(11+uint64(i), 5, entryData(uint64(i), 1, size))
		f.write(storage.Append{State: b.State, Checkpoint: want})
		f.checkCheckpoint(1, want)
		f.reopen()
		f.checkCheckpoint(1, want)
	}

	f.write(storage.Append{State: b.State}) // a nil Checkpoint preserves the stored one
	f.checkCheckpoint(1, checkpointAt(17, 5, nil))
}

func (f *fixture) checkCheckpoint(r storage.ReplicaID, want *storage.Checkpoint) {
	f.Helper()
	got, err := f.Checkpoint(r)
	if err != nil {
		f.Fatal(err)
	}
	if got.Position != want.Position || !proto.Equal(got.Conf, want.Conf) || !bytes.Equal(got.Machine, want.Machine) {
		f.Fatalf("checkpoint %v %v with %d bytes, want %v %v with %d",
			got.Position, got.Conf, len(got.Machine), want.Position, want.Conf, len(want.Machine))
	}
}

func testRemove(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a, other := bootstrapAppend(1), bootstrapAppend(2)
	b := appendAfter(a.State, makeEntries(11, 5011, 5, 10)...)
	c := appendAfter(other.State, makeEntries(11, 21, 5, 2000)...)
	f.write(a, other, c)
	f.write(b)

	removal := storage.Append{State: storage.State{RaftGroup: raftGroup, Replica: 1}, Remove: true}
	f.write(removal)
	for _, after := range []func(){func() {}, f.reopen, f.reclaimAll, f.reopen} {
		after()
		f.checkRemoved(1)
		f.checkReplica(2, c.State, c.Entries)
	}

	if err := f.Write([]storage.Append{a}); !errors.Is(err, storage.ErrRemoved) {
		t.Fatalf("a write to a removed replica: %v, want ErrRemoved", err)
	}
	if !f.IsRemoved(1) || f.IsRemoved(2) || f.IsRemoved(77) {
		t.Fatalf("removed: 1 %t, 2 %t, 77 %t", f.IsRemoved(1), f.IsRemoved(2), f.IsRemoved(77))
	}

	f.write(removal) // idempotent
	f.write(storage.Append{State: storage.State{RaftGroup: raftGroup, Replica: 9}, Remove: true})
	if err := f.Write([]storage.Append{bootstrapAppend(9)}); !errors.Is(err, storage.ErrRemoved) {
		t.Fatalf("write to replica removed before creation = %v, want ErrRemoved", err)
	}

	removeThenAppend := []storage.Append{{State: other.State, Remove: true}, other}
	if err := f.Write(removeThenAppend); !errors.Is(err, storage.ErrRemoved) {
		t.Fatalf("append after removal in the same Write = %v, want ErrRemoved", err)
	}
	f.checkReplica(2, c.State, c.Entries)
}

func (f *fixture) checkRemoved(r storage.ReplicaID) {
	f.Helper()
	all, err := f.Replicas()
	if err != nil || slices.ContainsFunc(all, func(s storage.State) bool { return s.Replica == r }) {
		f.Fatalf("replica %d is among %v (%v)", r, all, err)
	}

	if _, err := f.Entries(r, 11, 12, 1); !errors.Is(err, storage.ErrNotFound) {
		f.Fatalf("entries of a removed replica: %v, want ErrNotFound", err)
	}
	if _, err := f.Checkpoint(r); !errors.Is(err, storage.ErrNotFound) {
		f.Fatalf("checkpoint of a removed replica: %v, want ErrNotFound", err)
	}
}

func testOrder(t *testing.T, open Opener) {
	f := newFixture(t, open)
	ids := []storage.ReplicaID{300, 2, 1 << 40, 1, 256}
	for _, r := range ids {
		f.write(bootstrapAppend(r))
	}

	slices.Sort(ids)
	for range 2 {
		all, err := f.Replicas()
		if err != nil || len(all) != len(ids) {
			t.Fatalf("%v, %v", all, err)
		}
		for i, s := range all {
			if s.Replica != ids[i] {
				t.Fatalf("got replica %d, want %d", s.Replica, ids[i])
			}
		}
		f.reopen()
	}
}

func testMaxCreatedReplica(t *testing.T, open Opener) {
	f := newFixture(t, open)
	if got := f.MaxCreatedReplica(); got != 0 {
		t.Fatalf("MaxCreatedReplica of a new store = %d, want 0", got)
	}

	for _, r := range []storage.ReplicaID{1 << 40, 7} {
		if err := f.SetMaxCreatedReplica(r); err != nil {
			t.Fatal(err)
		}
		f.write(bootstrapAppend(r))
		for _, after := range []func(){func() {}, f.reopen} {
			after()
			if got := f.MaxCreatedReplica(); got != r {
				t.Fatalf("MaxCreatedReplica: want %d, got %d", r, got)
			}
		}
	}
}
