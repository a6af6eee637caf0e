// Package coordinator runs the state machines of protocol/coordination on the nodes that lead their
// partitions.
//
// # Main types
//
//   - [Kind] describes the coordinators of one internal topic: the topic, key partitioning, state
//     machine constructor and limits.
//   - [Host] runs a node's coordinators of one Kind and routes requests to them.
//   - coordinator is an actor that owns at most one state machine. The actor exists while the
//     replica is on the node. A state machine is discarded on leadership loss or a failed write.
//   - generation identifies one state machine instance, so that late messages for its predecessor
//     are ignored.
//
// # Ownership
//
//   - The state machine owns all per-key state. Only the actor accesses it, except during loading,
//     when the loader has exclusive access.
//   - The actor owns the lifecycle state (idle, loading, serving), the requests that await loading
//     or a leadership check, and the deadline timer.
//   - The Host owns the actor addresses, the shared memory budget and the retention timer.
//   - Package replica owns the log. It exposes only committed records and completes writes in
//     order.
//
// # Invariants
//
//   - A serving state machine has replayed every record that was in the log when loading began, and
//     only committed records. A replica barrier precedes the load.
//   - Writes carry the leader epoch of the load, and the replica rejects any other epoch.
//   - Write results are delivered in submission order. After a failed write, the state machine is
//     abandoned and receives no further results.
//   - A coordinator stops responding before its successor starts member sessions. A response
//     without a write requires a recent quorum confirmation of leadership; see lease.go.
//   - Every Command is run or rejected exactly once, even if the actor stops while it is queued.
//   - Abandoned state machines and canceled loads release their memory budget.
//
// # Reading order
//
// Start with HandleBatch in actor.go, then read load.go and append.go. counter_machine_test.go defines the
// minimal state machine used by the tests.
package coordinator
