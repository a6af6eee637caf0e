// Package controller changes cluster state. It submits metadata commands, executes admin operations
// (maintenance, read-only replicas, disk replacement and recovery from quorum loss), and runs the
// supervisor on the metadata leader.
//
// A proposal is a command pending in the local metadata replica. An outcome is its result in the
// form returned to a forwarding node. The supervisor (actors/supervisor) places and moves replicas.
//
// The package owns the proposal memory budget, the size limiter that ensures metadata snapshots can
// be sent, and the supervisor actor. Options lists its dependencies.
//
// Invariants:
//   - Submit never retries a command with an unknown outcome.
//   - Submit returns a result only after the local image includes it.
//   - Proposal memory is bounded and is released when the outcome is known.
//   - At most one supervisor pass runs at a time.
//
// Start reading in submit.go, then place.go and supervise.go. The admin operations are in admin.go,
// readers.go and recover.go.
package controller
