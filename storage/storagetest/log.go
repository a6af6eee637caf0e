package storagetest

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

func testNode(t *testing.T, open Opener) {
	f := newFixture(t, open)
	if _, err := f.Node(); !errors.Is(err, storage.ErrNotFound) {
		t.Fatalf("node of a new disk: %v, want ErrNotFound", err)
	}

	for _, n := range []storage.Node{
		{NodeID: 3, Incarnation: 1 << 63},
		{
			NodeID:           3,
			Incarnation:      1 << 63,
			ClusterID:        "c",
			BootstrapMembers: map[storage.NodeID]uint64{1: 11, 3: 1 << 63},
		},
	} {
		if err := f.WriteNode(n); err != nil {
			t.Fatal(err)
		}
		f.reopen()

		got, err := f.Node()
		sameIdentity := got.NodeID == n.NodeID && got.Incarnation == n.Incarnation && got.ClusterID == n.ClusterID
		sameMembers := len(got.BootstrapMembers) == len(n.BootstrapMembers) &&
			got.BootstrapMembers[1] == n.BootstrapMembers[1]
		if err != nil || !sameIdentity || !sameMembers {
			t.Fatalf("node %+v, %v, want %+v", got, err, n)
		}
	}
}

func testBootstrapAppendRead(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	f.write(a)
	f.checkDurable(1, a.State, nil)

	// Cover different entry types, and empty, inline and value log entries.
	entries := slices.Concat(makeEntries(11, 12, 6, 0), makeEntries(12, 20, 6, 100), makeEntries(20, 24, 6, 5000),
		makeEntries(24, 25, 6, 8<<20))
	entries[3].Type = raftpb.EntryConfChangeV2.Enum()
	b := appendAfter(a.State, entries...)
	b.State.Vote = 2
	b.State.Commit = 17
	f.write(b)
	f.checkDurable(1, b.State, entries)

	c := storage.Append{State: b.State} // vote only
	c.State.Term = 9
	c.State.Vote = 3
	f.write(c)
	f.checkDurable(1, c.State, entries)
}

func testMaxBytes(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	b := appendAfter(a.State, makeEntries(11, 31, 5, 100)...)
	f.write(a, b)

	for _, c := range []struct {
		lo, hi, maxBytes uint64
		want             int
	}{
		{11, 31, 0, 1}, {11, 31, 99, 1}, {11, 31, 100, 1}, {11, 31, 199, 1}, {11, 31, 200, 2}, {11, 31, 2000, 20},
		{11, 31, 1 << 62, 20},
		{11, 14, 1 << 62, 3}, {30, 31, 0, 1}, {25, 30, 350, 3},
	} {
		got, err := f.Entries(1, c.lo, c.hi, c.maxBytes)
		if err != nil {
			t.Fatal(err)
		}
		if err := compareEntries(got, b.Entries[c.lo-11:][:c.want]); err != nil {
			t.Errorf("entries [%d, %d) read with a limit of %d bytes: %v", c.lo, c.hi, c.maxBytes, err)
		}
	}
}

func testBounds(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	f.write(a, appendAfter(a.State, makeEntries(11, 21, 5, 10)...))

	for _, c := range []struct{ lo, hi uint64 }{{10, 12}, {0, 5}, {11, 22}, {21, 22}, {15, 15}, {16, 15}} {
		if _, err := f.Entries(1, c.lo, c.hi, 1); !errors.Is(err, storage.ErrOutOfRange) {
			t.Errorf("[%d, %d): %v, want ErrOutOfRange", c.lo, c.hi, err)
		}
	}

	if _, err := f.Entries(2, 11, 12, 1); !errors.Is(err, storage.ErrNotFound) {
		t.Errorf("entries of an unknown replica: %v, want ErrNotFound", err)
	}
	if _, err := f.Checkpoint(2); !errors.Is(err, storage.ErrNotFound) {
		t.Errorf("checkpoint of an unknown replica: %v, want ErrNotFound", err)
	}
}

func testTruncate(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	b := appendAfter(a.State, makeEntries(11, 31, 5, 2000)...)
	f.write(a, b)

	c := appendAfter(b.State, makeEntries(20, 23, 6, 2000)...) // the conflict also truncates 23 to 30
	f.write(c)
	want := slices.Concat(b.Entries[:9], c.Entries)
	f.checkDurable(1, c.State, want)

	d := storage.Append{State: c.State} // truncate without new entries
	d.State.Last = storage.Position{Index: 15, Term: 5}
	f.write(d)
	f.checkDurable(1, d.State, want[:5])

	e := appendAfter(d.State, makeEntries(16, 40, 7, 2000)...) // reuse all truncated indexes
	f.write(e)
	f.checkDurable(1, e.State, slices.Concat(want[:5], e.Entries))
}

// testTruncateMany truncates more entries than one transaction can delete, then reuses their
// indexes before they are deleted.
func testTruncateMany(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	f.write(a)

	s := a.State
	for lo := uint64(11); lo < 12011; lo += 4000 {
		b := appendAfter(s, makeEntries(lo, lo+4000, 5, 1)...)
		f.write(b)
		s = b.State
	}

	c := appendAfter(s, makeEntries(11, 13, 6, 1)...)
	f.write(c)
	d := appendAfter(c.State, makeEntries(13, 2013, 7, 1)...)
	f.write(d)

	want := slices.Concat(c.Entries, d.Entries)
	f.checkDurable(1, d.State, want)
	f.reclaimAll()
	f.checkDurable(1, d.State, want)
}

func testTrim(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	b := appendAfter(a.State, makeEntries(11, 31, 5, 2000)...)
	f.write(a, b)

	c := storage.Append{State: b.State, Checkpoint: checkpointAt(25, 5, nil)}
	c.State.Start = storage.Position{Index: 20, Term: 5}
	f.write(c)
	f.checkDurable(1, c.State, b.Entries[10:])
	if _, err := f.Entries(1, 20, 22, 1); !errors.Is(err, storage.ErrOutOfRange) {
		t.Errorf("a trimmed entry: %v, want ErrOutOfRange", err)
	}

	d := storage.Append{State: c.State, Checkpoint: checkpointAt(30, 5, nil)}
	d.State.Start = d.State.Last // trim the entire log
	f.write(d)
	f.checkDurable(1, d.State, nil)

	e := appendAfter(d.State, makeEntries(31, 33, 8, 10)...)
	f.write(e)
	f.checkDurable(1, e.State, e.Entries)
}

func testTrimMany(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	f.write(a)

	s := a.State
	for lo := uint64(11); lo < 12011; lo += 4000 {
		b := appendAfter(s, makeEntries(lo, lo+4000, 5, 1)...)
		f.write(b)
		s = b.State
	}

	s.Start = storage.Position{Index: 12000, Term: 5}
	f.write(storage.Append{State: s, Checkpoint: checkpointAt(12005, 5, nil)})
	want := makeEntries(12001, 12011, 5, 1)
	f.checkDurable(1, s, want)
	f.reclaimAll()
	f.checkDurable(1, s, want)

	b := appendAfter(s, makeEntries(12011, 12020, 6, 1)...)
	f.write(b)
	f.checkDurable(1, b.State, slices.Concat(want, b.Entries))
}

// reclaimAll runs the store's deferred cleanup to completion.
func (f *fixture) reclaimAll() {
	f.Helper()
	reclaimer, ok := f.Store.(storage.Reclaimer)
	for n := 0; ok; n++ {
		more, err := reclaimer.Reclaim()
		if err != nil {
			f.Fatalf("Reclaim: %v", err)
		}
		if !more {
			return
		}
		if n > 10_000 {
			f.Fatal("Reclaim did not finish after 10,000 calls")
		}
	}
}
