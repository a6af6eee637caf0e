// Package diff lists the differences between a mirror and its source that applications could
// observe. `troupe mirror check`, `promote` and `verify` share it.
//
// A Reader takes a Snapshot of a cluster. Compare is a pure function of two snapshots. Each
// Difference has a Kind, and blocks the command unless it is informational or the operator accepts
// that kind.
//
// The package starts no goroutines and blocks only in source.Remote, so it runs in the CLI, on a
// node and in the simulator.
package diff
