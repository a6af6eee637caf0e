// Package replica implements the partition replica actor. The actor owns one raft.Replica, executes
// its effects and publishes an immutable [View] for readers. The metadata Raft group uses the same
// actor with a different request handler.
//
// # Main types
//
//   - [Actor] owns a raft.Replica. Only its mailbox calls its methods.
//   - [Ref] is the handle used to send messages to the actor and read its View.
//   - [View] is a snapshot of the role, leader epoch and committed log.
//   - requestHandler converts requests to log entries and apply results to responses, for
//     partitions (partition_handler.go) or metadata (metadata.go).
//   - [Node] provides networking, storage writes and corruption reporting.
//   - [Status] describes the replica for status pages, metrics and peers.
//
// # Mailbox batches
//
// The mailbox delivers all queued messages as one batch. The actor dispatches each message to the
// raft.Replica or the handler, proposes the pending requests together, calls Ready, submits
// messages and writes, passes applied entries to the handler, and publishes a new View if it
// changed. Responses are sent last, so the View always reflects an acknowledged request.
//
// # Ownership
//
//   - The actor has exclusive access to the raft.Replica, the handler and the state machine.
//   - A View is published through an atomic pointer, so fetches bypass the mailbox.
//   - The handler owns an accepted request until it calls Done, exactly once: on success, on
//     rejection or at shutdown.
//   - Proposal buffers are returned to the handler for reuse, because etcd/raft copies them.
//
// # Invariants
//
//   - A leader publishes its role only after applying an entry of its own term, so its high
//     watermark is at least that of every previous leader.
//   - The high watermark and log start offset of a View never decrease, even across leader changes.
//   - Errors that reset a producer, and responses to ConfirmLeadership, are returned only after a
//     quorum confirms leadership (leadership_check.go).
//   - If the raft.Replica returns an error, the replica is quarantined: it rejects all requests,
//     never votes or acknowledges, and is replaced under a new ID.
//
// # Reading order
//
// actor.go (message loop), partition_handler.go (partition requests), publish.go and view.go (published
// state, read through package logreader), membership.go, election.go, election_limiter.go, idle.go,
// compaction.go and open.go.
package replica
