// Package group implements the group coordinator for one partition of __consumer_offsets.
// Coordinator is a coordination.StateMachine assembled from these subpackages:
//
//   - offsets: groups, committed and transactional offsets, and the Membership interface.
//   - classic: JoinGroup, SyncGroup, Heartbeat and LeaveGroup. Offset-only groups are also classic
//     groups.
//   - consumer: ConsumerGroupHeartbeat (KIP-848). The coordinator computes target assignments with
//     package assignor, and members reconcile incrementally.
//   - share: ShareGroupHeartbeat (KIP-932). Members may consume the same partitions.
//   - streams: StreamsGroupHeartbeat (KIP-1071). The coordinator derives Kafka Streams tasks with
//     package topology and assigns them.
//   - member: types and record encodings shared by the protocols.
//
// Protocol packages import offsets and member but not each other, except that consumer imports
// classic for online migration.
//
// # Invariants
//
//   - Persisted state changes only in Change.Apply, both live and during replay. The exception is a
//     rebalancing classic group, whose generation, protocol, leader and members are persisted with
//     the assignment.
//   - After every step, replay reproduces the live state and memory accounting is exact. Tests
//     check both with Audit.
//   - As in Kafka, waiting requests, session timers and in-progress rebalances are volatile.
//     Members rejoin after coordinator failover.
//
// # Where to start
//
// Commit in offsets/commit.go shows the basic flow: validate, write, and respond after the commit.
// For a classic rebalance, read join.go, rebalance.go and sync.go in classic. For consumer groups,
// read heartbeat.go and reconcile.go in consumer. The scripts in testdata show client-visible
// behavior; script_test.go documents their syntax.
//
// To add a group type, implement offsets.Membership and a record decoder in a new package and
// register it in coordinator.go.
package group
