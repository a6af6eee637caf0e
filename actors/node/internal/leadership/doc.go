// Package leadership tracks the leader of every Raft group, announces local leaderships to peers,
// and transfers leaderships: to preferred leaders, away from a node that is in maintenance or low
// on disk space, and before shutdown.
//
// An announcement is a leader's report of its Raft group, epoch and ISR. The leader cache holds the
// latest announcement per group. A node is ineligible to lead while it is down, stopping, fenced,
// impaired, in maintenance or low on space.
//
// Manager owns the cache and the draining flag. Package nodehealth judges the nodes. Other components
// use LeaderOf, WaitUntil and Updates.
//
// Invariants:
//   - A higher epoch supersedes a lower epoch. Within an epoch, the leader's latest announcement
//     wins.
//   - A draining node does not reacquire leadership.
//   - A local announcement is valid only while the replica leads in that epoch.
//
// Start reading in manager.go, then cache.go, gossip.go, balance.go and drain.go.
package leadership
