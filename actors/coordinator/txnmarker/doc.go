// Package txnmarker writes transaction commit and abort markers on partition leaders.
//
// A [Request] lists the partitions of a decided transaction. [Writer] writes the markers and
// returns a [Failure] for each marker that is not known to be committed.
package txnmarker
