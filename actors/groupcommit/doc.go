// Package groupcommit merges the appends of all replicas on a node into one transaction and one
// sync. writer.go defines the API, run.go the writer goroutine, queue.go the scheduling, merge.go the
// construction of transactions, and reject.go the handling of invalid appends.
package groupcommit
