package world

import (
	"fmt"
	"slices"
)

// Invariant is something that always holds; docs/internals/invariants.md has them in full.
type Invariant struct {
	Number int // in docs/internals/invariants.md, 0 for what the simulator wants beyond it
	Name   string
	Text   string
}

// The invariants, and which of them each check belongs to.
var (
	Kept         = Invariant{1, "Kept", "an acknowledged record is never lost, reordered, or duplicated for an idempotent producer"}
	DurableFirst = Invariant{2, "DurableFirst", "nothing is committed or answered before entries and hard state are durable on a majority"}
	NeverBack    = Invariant{3, "NeverBack", "the high watermark and the last stable offset never go back"}
	SameBytes    = Invariant{4, "SameBytes", "replicas of a shard hold identical bytes at every committed index"}
	OneLeader    = Invariant{5, "OneLeader", "one leader per shard and term"}
	Forgetful    = Invariant{6, "Forgetful", "a replica that lost any part of its durable state neither votes nor acknowledges"}
	FreshIDs     = Invariant{7, "FreshIDs", "shard ids and replica ids are never given out again"}
	OneCluster   = Invariant{8, "OneCluster", "there is one cluster"}
	Retriable    = Invariant{9, "Retriable", "what fails for want of a disk or a leader can be tried again"}
	Answered     = Invariant{0, "Answered", "every request has an answer in the end, or its connection"}
	GivenBack    = Invariant{11, "GivenBack", "whatever is taken for a request is given back"}
	Whole        = Invariant{12, "Whole", "a transaction is visible whole or not at all, and ends in bounded time"}
	Shared       = Invariant{0, "Shared", "a partition of a consumer group, a record of a share group, or a task of an application, is one member's at a time, at its time, and not again once it is done with"}
	NoSurprise   = Invariant{0, "NoSurprise", "no process panics or gives up unless its disk was tampered with"}
	Converges    = Invariant{0, "Converges", "when everything is healed, everything works again"}
)

// Invariants are all of them, in order.
var Invariants = []Invariant{Kept, DurableFirst, NeverBack, SameBytes, OneLeader, Forgetful, FreshIDs, OneCluster, Retriable, Answered, GivenBack, Whole, Shared, NoSurprise, Converges}

// past are the invariants that hold what happens against what was there before. They say nothing
// once an operator had every disk go back: a disk that was saved last shows what no other has. What
// the others go by begins anew then, see Rewind.
var past = []Invariant{Kept, DurableFirst, NeverBack, SameBytes, Whole, Shared}

// Violation is an invariant that did not hold.
type Violation struct {
	Invariant Invariant
	At        string // virtual time
	Text      string
}

func (v Violation) String() string {
	return fmt.Sprintf("%s at %s: %s", v.Invariant.Name, v.At, v.Text)
}

// Violate notes a violation. The world ends with the first one.
func (w *World) Violate(i Invariant, format string, a ...any) {
	if w.Over || w.Rewound && slices.Contains(past, i) {
		return
	}
	v := Violation{i, fmt.Sprint(w.Now.Time().Sub(began)), fmt.Sprintf(format, a...)}
	w.Violations = append(w.Violations, v)
	w.Note(w.Clients, "VIOLATION of %s (%s): %s", i.Name, i.Text, v.Text)
	w.Over = true
}
