// Package txn implements the transaction coordinator for one partition of __transaction_state as a
// deterministic coordination.StateMachine.
//
// # Concepts
//
//   - A transactional ID identifies a producer across restarts. Its metadata contains the current
//     producer ID, epoch and transaction state.
//   - A transaction becomes Ongoing when its first partition is added. It moves to PrepareCommit or
//     PrepareAbort when the outcome is decided, and to CompleteCommit or CompleteAbort when every
//     partition has a marker.
//   - PendingMarkers describes a transaction whose prepare record is committed. The host writes the
//     markers and calls OnMarkersWritten.
//   - In transaction protocol V1, a producer retains its epoch across transactions. V2 (KIP-890)
//     bumps the epoch after each transaction, so that delayed requests cannot affect the next
//     transaction. The version is determined per request, not per cluster.
//
// # State ownership
//
//   - txnMetadata is persisted state, replaced only by metadataChange.Apply. The pure functions in
//     transitions.go compute new metadata from the old.
//   - Coordinator holds the volatile state: deadlines, requests waiting for the previous
//     transaction to complete, and pending markers.
//
// # Invariants
//
//   - Markers are released only after the prepare record commits. Each new coordinator releases
//     them again until completion is recorded.
//   - Expire aborts every transaction that exceeds its timeout.
//   - An epoch is never assigned to two producers. Epoch 32767 is visible only to partitions, in
//     the final marker of a producer ID.
//   - Every waiting request receives exactly one response: after the previous transaction
//     completes, on timeout or from Abandon.
//
// # Where to start
//
// Read EndTxn in end.go. The scripts in testdata show the external behavior; script_test.go
// documents their syntax.
package txn
