// Package remotecache loads and caches the manifest pages, indexes and blocks of remote logs
// (ADR 26).
//
// Lookups never block, so they are safe on request and actor goroutines. A miss starts a background
// load and returns a *Pending error. The cache has no queue: at its memory, concurrency or rate
// limit, it starts no load and notifies the caller when it should retry.
package remotecache
