// Package txnmgr runs the transaction coordinators (protocol/coordination/txn) for the locally led partitions of
// __transaction_state, and handles their communication with other nodes.
//
// # Components
//
//   - Manager hosts the coordinators. Its Join method adds a locally led partition to a transaction
//     at the coordinator, on any node.
//   - markerSender sends the markers of decided transactions to partition leaders.
//   - joinBatcher combines the joins of one Produce request into one RPC.
//   - producerIDAllocator allocates producer IDs from blocks reserved for this node.
//
// # Invariants
//
//   - A marker is retried until it is committed, its partition is deleted, or another node takes
//     over the transaction. A retry waits until the previous RPC can no longer be delivered,
//     because in transaction protocol V1 a late marker ends the next transaction.
//   - A coordinator completes a transaction only after all its markers are committed.
//   - A missing partition counts as deleted only after the image has been refreshed.
//   - Every Join gets exactly one response within a bounded time.
//
// Start reading at afterBatch in manager.go.
package txnmgr
