// Package classic implements the classic group protocol: JoinGroup, SyncGroup, Heartbeat and
// LeaveGroup. All members rebalance together, and the group leader computes the assignment.
//
// A Group owns its members' state. Each member has a session and may have a pending JoinGroup
// request, which waits for the other members, or a pending SyncGroup request, which waits for the
// leader.
//
//   - Each generation has one leader and one assignment per member.
//   - Every pending request receives exactly one response: on timeout, through the rebalance or
//     from Abandon.
//
// To follow a rebalance, read Join, prepareRebalance, maybeCompleteJoin, completeJoin and Sync.
package classic
