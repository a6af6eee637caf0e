package groupcommit

import (
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// appendGenerator generates a valid sequence of appends for one replica.
type appendGenerator struct {
	state      storage.State
	terms      map[uint64]uint64
	next       map[uint64]uint64 // terms in the next generation
	checkpoint uint64
	removed    bool
}

func (a *appendGenerator) positionAt(i uint64) storage.Position {
	if i == a.state.Start.Index {
		return a.state.Start
	}
	return storage.Position{Index: i, Term: a.terms[i]}
}

func checkpointAt(p storage.Position) *storage.Checkpoint {
	return &storage.Checkpoint{
		Position: p,
		Conf:     &raftpb.ConfState{Voters: []uint64{p.Term}},
		Machine:  fmt.Append(nil, p),
	}
}

// draw returns a random valid append.
func (a *appendGenerator) draw(t *rapid.T, term uint64) storage.Append {
	from := func(lo, hi uint64) uint64 { return rapid.Uint64Range(lo, hi).Draw(t, "index") }
	last := a.state.Last.Index
	switch rapid.SampledFrom([]string{
		"append", "append", "append", "cut", "vote", "checkpoint", "snapshot", "rebuild", "fill", "fill", "flip",
		"remove", "distrust",
	}).Draw(t, "what") {
	case "append":
		return a.append(from(a.checkpoint+1, last+1), from(1, 6), term)
	case "cut":
		a.state.Last = a.positionAt(from(a.checkpoint, last))
	case "vote":
		a.state.Term, a.state.Vote = term, term%3
	case "checkpoint":
		p := a.positionAt(from(a.checkpoint, last))
		a.state.Start = a.positionAt(from(a.state.Start.Index, p.Index))
		a.checkpoint = p.Index
		return storage.Append{State: a.state, Checkpoint: checkpointAt(p)}
	case "snapshot":
		p := storage.Position{Index: last + from(0, 3), Term: term}
		if from(0, 1) == 1 {
			a.state.Generation++
			a.state.Next = storage.LogRange{}
		}
		a.state.Start, a.state.Last, a.checkpoint = p, p, p.Index
		return storage.Append{State: a.state, Checkpoint: checkpointAt(p)}
	case "rebuild": // a new generation at an arbitrary index
		p := storage.Position{Index: from(1, last), Term: term}
		a.state.Generation++
		a.state.Start, a.state.Next, a.checkpoint = p, storage.LogRange{}, p.Index
		b := a.append(p.Index+1, from(1, 6), term)
		b.Checkpoint = checkpointAt(p)
		return b
	case "fill":
		return a.stageEntries(from(0, 3) == 0, from(1, last), from(1, 6), term)
	case "flip":
		if a.state.Next != (storage.LogRange{}) {
			next := a.state.Next
			a.terms = a.next
			a.state.Start, a.state.Last, a.state.Next, a.checkpoint =
				next.Start, next.Last, storage.LogRange{}, next.Last.Index
			a.state.Generation++
			return storage.Append{State: a.state, Checkpoint: checkpointAt(next.Last)}
		}
	case "distrust":
		if from(0, 4) == 0 {
			a.removed = true
			return storage.Append{State: a.state, Quarantine: true}
		}
	case "remove":
		if from(0, 4) == 0 {
			a.removed = true
			return storage.Append{State: a.state, Remove: true}
		}
	}
	return storage.Append{State: a.state}
}

// stageEntries adds n entries to the next generation, optionally restarting it after index start.
func (a *appendGenerator) stageEntries(restart bool, start, n, term uint64) storage.Append {
	next := &a.state.Next
	if restart || *next == (storage.LogRange{}) {
		p := storage.Position{Index: start, Term: 5}
		*next, a.next = storage.LogRange{Start: p, Last: p}, map[uint64]uint64{}
	}
	var entries []*raftpb.Entry
	for range n {
		next.Last = storage.Position{Index: next.Last.Index + 1, Term: term}
		a.next[next.Last.Index] = term
		entries = append(entries, &raftpb.Entry{
			Index: new(next.Last.Index),
			Term:  new(term),
			Data:  fmt.Appendf(nil, "%d/%d pulled", next.Last.Index, term),
		})
	}
	return storage.Append{State: a.state, NextEntries: entries}
}

func (a *appendGenerator) append(lo, n, term uint64) storage.Append {
	var entries []*raftpb.Entry
	for i := lo; i < lo+n; i++ {
		a.terms[i] = term
		entries = append(entries, &raftpb.Entry{
			Index: new(i), Term: new(term), Data: fmt.Appendf(nil, "%d/%d", i, term),
		})
	}
	a.state.Last = storage.Position{Index: lo + n - 1, Term: term}
	return storage.Append{State: a.state, Entries: entries}
}

// TestMergeMatchesIndividualAppends checks that merged and individual appends produce identical stores.
func TestMergeMatchesIndividualAppends(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		generators := map[storage.ReplicaID]*appendGenerator{}
		var writes []Write
		for term := uint64(6); term < 6+rapid.Uint64Range(1, 40).Draw(t, "writes"); term++ {
			r := storage.ReplicaID(rapid.IntRange(1, 3).Draw(t, "replica"))
			a, ok := generators[r]
			switch {
			case !ok:
				generators[r] = &appendGenerator{
					state:      bootstrapAppend(r).State,
					terms:      map[uint64]uint64{},
					checkpoint: bootstrapPosition.Index,
				}
				writes = append(writes, Write{Append: bootstrapAppend(r)})
			case !a.removed:
				writes = append(writes, Write{Append: a.draw(t, term)})
			}
		}
		plain, grouped := memory.New(), memory.New()
		for _, w := range writes {
			must(t, plain.Write([]storage.Append{w.Append}))
		}
		for left := writes; len(left) > 0; {
			n := rapid.IntRange(1, len(left)).Draw(t, "group")
			must(t, grouped.Write(Merge(left[:n])))
			left = left[n:]
		}
		if a, b := describeStore(t, plain), describeStore(t, grouped); a != b {
			t.Fatalf("stores differ; individual appends:\n%s\nmerged appends:\n%s", a, b)
		}
	})
}

func must(t *rapid.T, err error) {
	if err != nil {
		t.Fatal(err)
	}
}

// describeStore returns the contents of a store as text.
func describeStore(t *rapid.T, s storage.Store) (text string) {
	states, err := s.Replicas()
	must(t, err)
	text += fmt.Sprintln(s.SuspectReplicas())
	for _, state := range states {
		c, err := s.Checkpoint(state.Replica)
		must(t, err)
		text += fmt.Sprintf("%+v\n%v %s\n", state, c.Position, c.Machine)
		if state.Last.Index == state.Start.Index {
			continue
		}
		entries, err := s.Entries(state.Replica, state.Start.Index+1, state.Last.Index+1, 1<<62)
		must(t, err)
		for _, e := range entries {
			text += fmt.Sprintf("  %d/%d %s\n", e.GetIndex(), e.GetTerm(), e.Data)
		}
	}
	return text
}

func TestMergedWriteAfterRemovalIsRejected(t *testing.T) {
	s := memory.New()
	gone := storage.Append{State: bootstrapAppend(1).State, Remove: true}
	appends := Merge([]Write{{Append: bootstrapAppend(1)}, {Append: gone}, {Append: bootstrapAppend(1)}})
	if err := s.Write(appends); !errors.Is(err, storage.ErrRemoved) {
		t.Fatalf("%v, want ErrRemoved", err)
	}
}

// The entries share a backing array, as Raft's do.
func TestMergeDoesNotModifyInput(t *testing.T) {
	log := appendN(bootstrapAppend(1).State, 10, []byte("x"))
	a, b := appendN(bootstrapAppend(1).State, 5, nil), log
	a.Entries = log.Entries[:5] // has spare capacity
	b.Entries = appendN(a.State, 5, []byte("other")).Entries
	Merge([]Write{{Append: a}, {Append: b}})
	if string(log.Entries[5].Data) != "x" {
		t.Fatal("Merge overwrote the input's backing array")
	}
}
