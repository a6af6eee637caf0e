// Package logreader reads a partition's committed records by offset or timestamp, and identifies
// aborted transactions. Reads run on the caller's goroutine and bypass the replica's mailbox.
//
// # Main types
//
//   - [Log] is an immutable snapshot of the committed offsets and their storage locations.
//   - [Tail] caches the most recent records. The replica actor appends to it.
//   - [Shared] holds a replica's latest Log and its bookmarks.
//   - bookmark caches the end position of a read for the next sequential read.
//   - anchor is a sparse index entry that maps an offset to a log index.
//   - timestampSearch is a cancelable timestamp lookup with limited concurrency.
//
// Start with Log.Read in log.go. walk.go locates offsets in the store, and remote.go in the object
// store.
package logreader
