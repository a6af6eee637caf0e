// Package group coordinates groups and the offsets that are committed for them, for one partition
// of __consumer_offsets: Coordinator is the coordination.Core of it. It only puts together what its
// rooms are:
//
//   - offsets: groups as such, what is committed for them, also in transactions, and Kind, which is
//     all that these know of members.
//   - classic: the kind with JoinGroup, SyncGroup, Heartbeat and LeaveGroup. A group that nobody is
//     a member of and offsets are committed for is of this kind too.
//   - consumer: the kind with ConsumerGroupHeartbeat (KIP-848): the coordinator assigns partitions,
//     by package assignor, and members move towards their targets.
//   - share: the kind with ShareGroupHeartbeat (KIP-932), whose members read the same partitions.
//   - streams: the kind with StreamsGroupHeartbeat (KIP-1071): the coordinator divides the work of
//     a Kafka Streams application into tasks, by package topology, and assigns those.
//   - member: what members of several kinds have in common, and how records say it.
//
// Kinds know offsets and member, and not each other; but for consumer, which knows classic: the
// members of a group may be brought from one protocol to the other while it reads.
//
// # Invariants
//
//   - What records say of a group is changed by the Apply of their Changes, live and on replay. A
//     classic group that rebalances runs ahead of its record in generation, protocol, leader and
//     members; the record with the assignment brings the log after it.
//   - After every step the next coordinator would read what this one knows, and what is charged for
//     a group is what its parts take: Audit says both, and the tests ask it.
//   - What no record says (who waits, who was heard of, a rebalance under way) lives in memory
//     only, as in Kafka. It is gone when the coordinator moves, and members join again.
//
// # Where to start
//
// Commit in offsets/commit.go is the shortest way through: decide, write, answer when it is
// committed. Join in classic/join.go, then prepare, tryComplete and complete in
// classic/rebalance.go, then Sync in classic/sync.go is a rebalance from end to end. Heartbeat in
// consumer/heartbeat.go is all that a consumer group does; next in consumer/reconcile.go is the
// rule by which its members move. The tests here ask the whole: the stories in testdata show what
// clients see, and script_test.go says how to read them. A new kind is a room that implements
// offsets.Kind, decodes its own records, and stands in New.
package group
