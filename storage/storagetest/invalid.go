package storagetest

import (
	"errors"
	"sync"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// testInvalidAppends checks that inconsistent appends are rejected.
func testInvalidAppends(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	b := appendAfter(a.State, makeEntries(11, 31, 5, 10)...)
	b.Checkpoint = checkpointAt(20, 5, nil)
	f.write(a, b)

	for name, change := range map[string]func(*storage.Append){
		"no Raft group":          func(c *storage.Append) { c.State.RaftGroup = 0 },
		"zero replica ID":        func(c *storage.Append) { c.State.Replica = 0 },
		"different Raft group":   func(c *storage.Append) { c.State.RaftGroup++ },
		"gap before the entries": func(c *storage.Append) { *c = appendAfter(b.State, makeEntries(32, 34, 5, 1)...) },
		"gap between entries": func(c *storage.Append) {
			c.Entries = append(makeEntries(31, 33, 5, 1), makeEntries(34, 35, 5, 1)...)
		},
		"another end":              func(c *storage.Append) { c.State.Last.Index++ },
		"another end term":         func(c *storage.Append) { c.State.Last.Term++ },
		"extended without entries": func(c *storage.Append) { c.Entries = nil },
		"start beyond end":         func(c *storage.Append) { c.State.Start = storage.Position{Index: 50, Term: 5} },
		"start backwards":          func(c *storage.Append) { c.State.Start.Index-- },
		"checkpoint above":         func(c *storage.Append) { c.Checkpoint = checkpointAt(50, 5, nil) },
		"checkpoint below":         func(c *storage.Append) { c.Checkpoint = checkpointAt(9, 5, nil) },
		"no members": func(c *storage.Append) {
			c.Checkpoint = &storage.Checkpoint{Position: b.State.Last}
		},
		"trimmed checkpoint": func(c *storage.Append) {
			*c = storage.Append{State: b.State}
			c.State.Start = storage.Position{Index: 25, Term: 5}
		},
		"truncated checkpoint": func(c *storage.Append) {
			*c = storage.Append{State: b.State}
			c.State.Last = storage.Position{Index: 15, Term: 5}
		},
		"switch to an unstaged generation": func(c *storage.Append) { c.State.Generation = 1 },
	} {
		c := appendAfter(b.State, makeEntries(31, 34, 5, 1)...)
		change(&c)
		if err := f.Write([]storage.Append{c}); !errors.Is(err, storage.ErrInvalidAppend) {
			t.Errorf("%s: %v, want ErrInvalidAppend", name, err)
		}
	}

	first := appendAfter(bootstrapAppend(7).State, makeEntries(15, 20, 5, 1)...)
	if err := f.Write([]storage.Append{first}); !errors.Is(err, storage.ErrInvalidAppend) {
		t.Errorf("a new log with a hole: %v, want ErrInvalidAppend", err)
	}

	f.checkDurable(1, b.State, b.Entries)
}

// testRejectionIsAtomic checks that no part of a Write is applied if its last append is invalid.
func testRejectionIsAtomic(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	f.write(a)

	b := appendAfter(a.State, makeEntries(11, 13, 5, 10)...)
	c := appendAfter(bootstrapAppend(2).State, makeEntries(20, 21, 5, 10)...)
	if err := f.Write([]storage.Append{b, c}); !errors.Is(err, storage.ErrInvalidAppend) {
		t.Fatalf("%v, want ErrInvalidAppend", err)
	}
	f.checkDurable(1, a.State, nil)
}

// testLargestWrite writes at and above the transaction and entry size limits.
func testLargestWrite(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	f.write(a)

	b := appendAfter(a.State, makeEntries(11, 11+2*storage.MaxKeys, 5, 8)...)
	all := []storage.Append{b}
	for cost := b.Cost(); cost.Fits(); {
		first := bootstrapAppend(storage.ReplicaID(len(all) + 1))
		next := appendAfter(first.State, makeEntries(11, 12, 5, 8)...)
		all = append(all, next)
		cost = cost.Plus(next.Cost())
	}
	if err := f.Write(all); !errors.Is(err, storage.ErrInvalidAppend) {
		t.Fatalf("a write beyond the bounds: %v, want ErrInvalidAppend", err)
	}

	f.write(all[:len(all)-1]...)
	f.checkDurable(1, b.State, b.Entries)

	next := b.State.Last.Index + 1
	large := appendAfter(b.State, makeEntries(next, next+2, 5, storage.MaxEntryBytes)...)
	f.write(large)
	got, err := f.Entries(1, next, next+2, 1<<62)
	if err != nil {
		t.Fatal(err)
	}
	if err := compareEntries(got, large.Entries); err != nil {
		t.Fatal(err)
	}

	tooLarge := appendAfter(large.State, makeEntries(next+2, next+3, 5, storage.MaxEntryBytes+1)...)
	if err := f.Write([]storage.Append{tooLarge}); !errors.Is(err, storage.ErrInvalidAppend) {
		t.Fatalf("an entry beyond the bound: %v, want ErrInvalidAppend", err)
	}
}

// testOwnership checks that the store shares no memory with its arguments or results.
func testOwnership(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	b := appendAfter(a.State, makeEntries(11, 21, 5, 3000)...)
	want := cloneEntries(b.Entries)
	c := checkpointAt(12, 5, []byte("machine"))
	b.Checkpoint = c
	f.write(a, b)

	for _, e := range b.Entries {
		clear(e.Data)
	}
	clear(c.Machine)

	// The second pass detects a store that shares memory with the results, which the first pass
	// clears.
	for range 2 {
		got, err := f.Entries(1, 11, 21, 1<<62)
		if err != nil {
			t.Fatal(err)
		}
		if err := compareEntries(got, want); err != nil {
			t.Fatal(err)
		}
		for _, e := range got {
			clear(e.Data)
		}

		k, err := f.Checkpoint(1)
		if err != nil || string(k.Machine) != "machine" {
			t.Fatalf("machine %q, %v", k.Machine, err)
		}
		clear(k.Machine)
	}
}

func testClosed(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	f.write(a, appendAfter(a.State, makeEntries(11, 21, 5, 10)...))
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}

	_, err := f.Entries(1, 11, 12, 1)
	_, err2 := f.Checkpoint(1)
	_, err3 := f.Node()
	for i, err := range []error{err, err2, err3, f.Write([]storage.Append{a}), f.WriteNode(storage.Node{})} {
		if !errors.Is(err, storage.ErrClosed) {
			t.Errorf("call %d on a closed store: %v, want ErrClosed", i, err)
		}
	}

	// The fixture's cleanup expects an open store.
	f.start()
}

// testReaders checks that reads are consistent during concurrent appends, truncations and trims.
func testReaders(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	s := appendAfter(a.State, makeEntries(11, 31, 5, 1200)...)
	f.write(a, s)

	stop := make(chan struct{})
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() { readUntil(t, f.Store, stop) })
	}

	state := s.State
	for term := uint64(6); term < 60; term++ {
		lo := state.Last.Index - 9
		b := appendAfter(state, makeEntries(lo, lo+12, term, 1200)...) // conflicts with the last ten
		b.State.Start = storage.Position{Index: lo - 1, Term: state.Last.Term}
		b.Checkpoint = checkpointAt(lo, term, nil)
		f.write(b)
		state = b.State
	}

	close(stop)
	readers.Wait()
}

// readUntil reads the log until stop is closed, checking term order and entry data.
func readUntil(t *testing.T, s storage.Store, stop chan struct{}) {
	for {
		select {
		case <-stop:
			return
		default:
		}

		all, err := s.Replicas()
		if err != nil || len(all) != 1 {
			t.Errorf("replicas: %v, %v", all, err)
			return
		}

		got, err := s.Entries(1, all[0].Start.Index+1, all[0].Last.Index+1, 1<<62)
		if errors.Is(err, storage.ErrOutOfRange) {
			continue // trimmed meanwhile
		}
		if err != nil {
			t.Errorf("read entries: %v", err)
			return
		}

		for i, e := range got {
			if i > 0 && e.GetTerm() < got[i-1].GetTerm() {
				t.Errorf("inconsistent read: term %d follows term %d", e.GetTerm(), got[i-1].GetTerm())
				return
			}
		}
		if err := compareEntries(got, regenerateEntries(got)); err != nil {
			t.Error(err)
			return
		}
	}
}
