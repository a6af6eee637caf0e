// Package world simulates a cluster of production nodes and their network on a single goroutine
// with a virtual clock. It checks invariants after every event.
//
// A [World] contains machines. Each machine has a disk and, while running, a process (a node.Node).
// A process's goroutines run as tasks, one at a time. An event is one step at a virtual time, and a
// [Violation] reports a failed invariant.
//
// All randomness comes from the World's seeded generator, and every event contributes to its hash,
// so a seed reproduces the same run.
package world
