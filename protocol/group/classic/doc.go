// Package classic is the kind of group whose members rebalance together, and of whom one, the
// leader, assigns the work: JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
//
// A Group owns everything about its members. A participant has a session, and perhaps a request
// that is answered later, when the others have joined (join) or the leader has assigned the work
// (sync).
//
//   - A generation has one leader and gives a member one assignment.
//   - Who waits is answered, once: in time, by a rebalance, or by Abandon.
//
// Join in join.go, then prepare, tryComplete and complete in rebalance.go, then Sync in sync.go is
// a rebalance from end to end.
package classic
