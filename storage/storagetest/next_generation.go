package storagetest

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// stageAppend returns an Append that adds entries to the next generation, whose log starts after
// start.
func stageAppend(s storage.State, start storage.Position, entries ...*raftpb.Entry) storage.Append {
	last := entries[len(entries)-1]
	s.Next = storage.LogRange{Start: start, Last: storage.Position{Index: last.GetIndex(), Term: last.GetTerm()}}
	return storage.Append{State: s, NextEntries: entries}
}

// activateAppend returns an Append that makes the next generation current, with log range (start,
// last].
func activateAppend(s storage.State, start, last storage.Position) storage.Append {
	s.Generation++
	s.Start = start
	s.Last = last
	s.Next = storage.LogRange{}
	s.Commit = last.Index
	return storage.Append{State: s, Checkpoint: checkpointAt(last.Index, last.Term, []byte("pulled"))}
}

// testNextGeneration stages entries while the current log grows, then activates them.
func testNextGeneration(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	log := appendAfter(a.State, makeEntries(11, 31, 5, 2000)...)
	f.write(a, log)

	start := storage.Position{Index: 20, Term: 4}
	one := stageAppend(log.State, start, makeEntries(21, 40, 5, 1500)...)
	f.write(one)
	f.checkDurable(1, one.State, log.Entries) // the current log is unchanged

	more := appendAfter(one.State, makeEntries(31, 33, 5, 10)...)
	two := stageAppend(more.State, start, makeEntries(40, 61, 6, 1500)...)
	f.write(more, two)
	f.checkDurable(1, two.State, slices.Concat(log.Entries, more.Entries))

	// Activate a strict subrange of the staged entries.
	c := activateAppend(two.State, storage.Position{Index: 25, Term: 5}, storage.Position{Index: 58, Term: 6})
	f.write(c)
	staged := slices.Concat(one.NextEntries, two.NextEntries)
	f.checkDurable(1, c.State, staged[5:38])
	f.reclaimAll()
	f.checkDurable(1, c.State, staged[5:38])

	d := appendAfter(c.State, makeEntries(59, 65, 7, 2000)...)
	f.write(d)
	f.checkDurable(1, d.State, slices.Concat(staged[5:38], d.Entries))
}

// testNextGenerationAbandoned restarts, discards and overwrites a staged log, and removes a replica
// during staging.
func testNextGenerationAbandoned(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	log := appendAfter(a.State, makeEntries(11, 31, 5, 2000)...)
	f.write(a, log)

	one := stageAppend(log.State, storage.Position{Index: 20, Term: 4}, makeEntries(21, 60, 5, 1500)...)
	f.write(one)

	two := stageAppend(one.State, storage.Position{Index: 40, Term: 5}, makeEntries(41, 50, 6, 1500)...)
	f.write(two)
	f.checkDurable(1, two.State, log.Entries)
	f.reclaimAll()
	f.checkDurable(1, two.State, log.Entries)

	discard := storage.Append{State: log.State} // clears State.Next
	f.write(discard)
	f.checkDurable(1, discard.State, log.Entries)

	three := stageAppend(log.State, storage.Position{Index: 40, Term: 5}, makeEntries(41, 90, 6, 1500)...)
	f.write(three)
	replacement := activateAppend(three.State, storage.Position{Index: 30, Term: 5},
		storage.Position{Index: 45, Term: 7})
	replacement.Entries = makeEntries(31, 46, 7, 1500)
	f.write(replacement)
	f.checkDurable(1, replacement.State, replacement.Entries)
	f.reclaimAll()
	f.checkDurable(1, replacement.State, replacement.Entries)

	four := stageAppend(replacement.State, storage.Position{Index: 40, Term: 5}, makeEntries(41, 90, 7, 1500)...)
	f.write(four)
	f.write(storage.Append{State: storage.State{RaftGroup: raftGroup, Replica: 1}, Remove: true})
	f.checkRemoved(1)
	f.reclaimAll()
	f.reopen()
	f.checkRemoved(1)
}

func testInvalidNextGeneration(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	log := appendAfter(a.State, makeEntries(11, 31, 5, 10)...)
	start := storage.Position{Index: 20, Term: 4}
	one := stageAppend(log.State, start, makeEntries(21, 40, 5, 10)...)
	f.write(a, log, one)

	at := func(index, term uint64) storage.Position { return storage.Position{Index: index, Term: term} }
	for name, c := range map[string]storage.Append{
		"gap in staged entries":               stageAppend(one.State, start, makeEntries(41, 45, 5, 10)...),
		"another beginning":                   stageAppend(one.State, at(22, 4), makeEntries(40, 45, 5, 10)...),
		"first staged entry missing":          stageAppend(one.State, at(22, 4), makeEntries(24, 45, 5, 10)...),
		"entries staged before the log start": stageAppend(one.State, start, makeEntries(20, 45, 5, 10)...),
		"extended without entries":            {State: stageAppend(one.State, start, makeEntries(40, 45, 5, 10)...).State},
		"activation past the staged end":      activateAppend(one.State, start, at(45, 5)),
		"activation before the staged start":  activateAppend(one.State, at(19, 4), at(39, 5)),
		"current with another last term":      activateAppend(one.State, start, at(39, 6)),
		"current two generations on": activateAppend(activateAppend(one.State, start, at(39, 5)).State,
			at(20, 4), at(39, 5)),
		"staging and activation in one append": func() storage.Append {
			c := activateAppend(one.State, start, at(39, 5))
			c.State.Next = one.State.Next
			c.NextEntries = one.NextEntries
			return c
		}(),
	} {
		if err := f.Write([]storage.Append{c}); !errors.Is(err, storage.ErrInvalidAppend) {
			t.Errorf("%s: got %v, want ErrInvalidAppend", name, err)
		}
	}

	f.checkDurable(1, one.State, log.Entries)
}
