// Package sharepartition delivers records from locally led partitions to share group members
// (KIP-932). Each group and partition has an actor that wraps a sharedelivery.Partition.
//
// # Concepts
//
//   - A Host manages a node's actors. Members join and leave with their share sessions.
//   - A Target is a share partition and its local replica.
//   - A FetchRequest acquires records, and an AckRequest acknowledges them.
//
// # Invariants
//
//   - An actor exists only while its replica is local and a member fetches from it or holds its
//     records, or a dead letter is pending. A later actor starts from the persisted state.
//   - A record whose dead-letter write fails stays incomplete, and other records are still delivered.
//   - An empty fetch completes immediately, even before the state is loaded, so an unavailable
//     state never delays other partitions.
//   - A fetch that acquires records completes only after a quorum confirms leadership, and fails if
//     the leader steps down. Records completed under a newer leader are therefore never delivered.
//   - An acknowledgement succeeds only once it is durable. If the result is unknown, it fails and
//     the actor reloads the state before delivering more.
//   - A lock renewal also waits for a quorum, so it never covers records that a newer leader has
//     redelivered.
//   - An acknowledgement that arrives before its lock expires is honored, however late it is
//     processed.
//   - The start offset is durable before the first delivery, so the next leader uses the same
//     offset.
//   - An actor delivers records only in the leader epoch in which it read the state.
package sharepartition
