// Package sim runs a whole cluster in one goroutine under a virtual clock: the production node of
// actors/node with all its cores and API handlers, in a World whose network loses, delays, reorders
// and splits, whose disks forget what was not synced, fill up, slow down and rot, and whose
// processes die at any step. What happens follows from a seed and repeats bit for bit.
//
// After every event the invariants of docs/internals/invariants.md are checked ([world.Invariant]); at the
// end everything is healed, has to converge, and the history that clients recorded is checked
// (e2e/internal/history).
//
// The machines, the network and time are package world, which knows nobody who lives in it. Who
// does, and what they recorded, is package clients. Here are the kinds of worlds, the faults that a
// seed draws, operators, and how a run goes: Run in run.go.
//
// Nouns: a [Kind] is a sort of world; a [Fault] is something the seed does to the world; a fleet
// runs many seeds, and makes one that fails as small as it can.
package sim
