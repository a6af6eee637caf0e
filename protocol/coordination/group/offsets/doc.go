// Package offsets manages groups and their committed offsets. It accesses group members only
// through the Membership interface.
//
// # Concepts
//
//   - A Manager holds the groups of one __consumer_offsets partition and accounts for their memory.
//   - A Group has an ID and committed offsets. Its Membership implements a rebalance protocol.
//   - Offsets committed in a transaction are pending until the transaction coordinator writes a
//     commit or abort marker.
//
// # Invariants
//
//   - A producer's transaction is open (producerState.groups) exactly when it is open in the log:
//     from its first record until a marker, even if its offsets are deleted.
//   - Of two offsets for one partition, the later record in the log wins. A transactional offset
//     takes effect only at a commit marker.
//   - Group.deadline is no later than the group's next deadline unless marked stale. BeginRequest,
//     FinishRequest and OnCommit maintain it. Only active groups, which have a deadline, a stale
//     deadline or a deferred write, are scanned per mailbox batch.
//   - The memory charged for a group is the sum of its parts. removeGroup releases all of it.
//   - Operations on multiple groups run in group ID order.
//
// Start with Membership in membership.go and Manager.Commit in commit.go.
package offsets
