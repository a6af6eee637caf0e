// Package metadata implements the state machine of the metadata Raft group (__meta), which stores
// nodes, topics, replica placement and configs. Applying a [Command] produces a new [Image] and
// allocates any Raft group, replica and producer IDs.
//
// Invariants: images are immutable; a command's result depends only on the command and the previous
// image; golden files in testdata fix the encodings of commands and snapshots.
//
// Start with image.go, command.go and apply.go. reassignment.go and membership_report.go describe
// partition reassignment.
package metadata
