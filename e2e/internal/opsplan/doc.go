// Package opsplan generates random sequences of cluster operations and failures: joins,
// decommissions, crashes, restarts, network partitions, maintenance and reassignments. e2e/chaos
// applies them to processes and e2e/sim to simulated nodes. The cluster must stabilize after each
// operation and be balanced at the end.
package opsplan
