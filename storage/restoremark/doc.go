// Package restoremark records how often a data directory was marked as restored, which
// distinguishes a restored copy of a cluster from its original (ADR 10).
//
// The record is a file beside the store, so it survives the retirement or quarantine of the store,
// and a build that rewrites the node record without knowing it.
package restoremark
