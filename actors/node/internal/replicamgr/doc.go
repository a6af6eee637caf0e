// Package replicamgr runs a node's replicas. It opens and stops them according to the metadata,
// routes their messages, serves log chunks to rebuilding replicas, repairs damaged entries,
// replaces lost replicas, and reports Raft membership changes to the metadata.
//
// Replicas is the table of running replicas; readers see a consistent snapshot, and only the
// Reconcile goroutine modifies it. replicaHost is the node as seen by a replica. The log source is
// the actor that serves chunk requests. A loss is a replica with unusable data, which is out of
// service until it is replaced. Forced recovery removes lost members without a quorum at the
// operator's request. A read error counts as corruption only if it persists on retry.
//
// Manager owns the table, the losses, the pending read errors, the assigned replica count and the
// state of the startup cleanup. Options lists its dependencies.
//
// Invariants:
//   - A replica's initial state is durable before it is opened.
//   - A replica that is not running is deleted only on the basis of a confirmed image, never during
//     metadata replay. A running partition replica is deleted once an image no longer assigns it.
//   - A former member whose state is missing from the disk is lost and is never recreated under the
//     same ID.
//   - A membership change is reported to the metadata only after a majority of the voters has
//     persisted it.
//
// Start reading in manager.go, then reconcile.go. Message routing is in dispatch.go and
// replicahost.go. corruption.go decides between a repair (repair.go) and a quarantine
// (outofservice.go). damagefile.go persists the pending repairs.
package replicamgr
