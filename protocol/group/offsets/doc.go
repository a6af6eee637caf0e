// Package offsets keeps groups and the offsets that are committed for them. It knows members by
// Kind only.
//
// # Nouns
//
//   - Groups are those of one partition of __consumer_offsets. They own the memory that groups
//     take.
//   - A Group has an id and committed offsets. Its Kind is how its members come together.
//   - A producer commits offsets in transactions. They are pending until its transaction's
//     coordinator says how it ended; the record that keeps this is a marker.
//
// # Invariants
//
//   - A producer has a transaction open here (producer.groups) exactly while its partition of the
//     log has: from its first record on, whatever becomes of the offsets, until a marker.
//   - Of two offsets for the same partition the one stands that is later in the log; one of a
//     transaction counts from the marker on, and never if that says abort.
//   - due is the earliest deadline of a group unless stale: Request, Tidy and OnCommit see to it.
//     Groups that are stale, behind, or have something due are astir: turns pass over all others.
//   - What is charged for a group is what its parts take; drop gives back all of it.
//   - What is done to several groups is done in the order of their ids.
//
// Kind in kind.go is what a room of members implements, Commit in commit.go the shortest way
// through.
package offsets
