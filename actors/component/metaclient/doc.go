// Package metaclient reads and changes the cluster metadata on behalf of a node's components.
//
// Client.Submit commits a command through the metadata leader. A proposal is a command pending in
// the leader's replica, and an Outcome is its result in the form returned to a forwarding node. The
// leader limits the memory of proposals and the size of the metadata, so that snapshots can be sent.
//
// Client.Sync compares the image with the read index of __meta: the commit index, confirmed by a
// quorum. It is the barrier that precedes every deletion based on configuration. Without a
// metadata quorum there is no read index, so no data is deleted.
//
// Invariants:
//   - Submit never retries a command with an unknown outcome.
//   - Submit returns a result only after the local image includes it.
//   - Proposal memory is bounded and is released when the outcome is known.
package metaclient
