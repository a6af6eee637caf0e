// Package nodectx holds the state shared by all components of a node: its identity, the metadata
// image, peer connections, the clock, the logger and the lifecycle of background goroutines.
//
// Node contains no policy. Each piece of mutable state has one owner:
//   - The metadata replica's actor publishes the image (SetImage).
//   - The code that persists the node record also updates its in-memory copy (SetIdentity).
//   - The code that opens the metadata replica publishes it (SetMetaReplica).
//
// Invariants: the image is never nil and is immutable once published. Every goroutine started by
// StartTask has exited when WaitForTasks returns. Stop unblocks all waiters on Stopping and
// Context. A panic in a goroutine or timer started through a Node stops the node.
//
// The package also provides the concurrency helpers Signal, NodeSet and Collector. Start reading in
// node.go.
package nodectx
