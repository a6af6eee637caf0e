// Package sim is a deterministic cluster simulator. It runs production nodes, including their state
// machines and API handlers, on one goroutine with a virtual clock. It injects network faults
// (loss, delay, reordering and partitions), disk faults (lost unsynced writes, full disks, latency
// and corruption) and crashes. A seed reproduces a run exactly.
//
// The invariants in docs/internals/invariants.md are checked after every event (see
// [world.Invariant]). Finally, all faults are healed, the cluster must converge, and
// e2e/internal/history verifies the client history.
//
// Package world simulates machines, network and time. Package clients implements the workloads.
// This package defines each [Scenario] and [Fault], operator actions and the entry point [Run]. A
// [Fleet] runs many seeds and minimizes a failing run.
package sim
