// Package groupcommit merges the appends of all replicas on a node into shared transactions. Two
// lanes commit concurrently, so that small writes do not wait for bulk I/O. writer.go defines the API,
// run.go the goroutines of the lanes, queue.go the scheduling, merge.go the construction of
// transactions, and reject.go the handling of invalid appends.
package groupcommit
