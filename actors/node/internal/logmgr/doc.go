// Package logmgr manages a node's disk. It applies retention and log compaction based on cluster
// time (the time that a majority of node clocks has reached), scrubs stored data for corruption,
// and monitors free space.
//
// The disk space level is ok, low (produce requests are rejected and leaderships move away) or
// full (all writes that need space are dropped). The ballast is a file that reserves space for
// emergencies. SpaceMonitor owns the local level and the levels reported by peers.
//
// Invariants:
//   - Messages that do not fit on the disk are dropped as if lost in transit. Metadata messages are
//     exempt, because deleting a topic requires them.
//   - No data expires unless a majority of the nodes reports its clock.
//   - A timestamp is written to a log only if a majority of the clocks agrees with it.
//
// Start reading in space.go, retention.go and compaction.go.
package logmgr
