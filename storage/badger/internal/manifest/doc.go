// Package manifest prevents data loss from failed Badger compactions.
//
// A Badger 4.9.6 compaction ignores the error for an output table that it cannot write. It still
// replaces the input tables in the manifest and deletes their files. One failed write, or a brief
// shortage of file descriptors, therefore loses acknowledged data.
//
// Watcher verifies each manifest change before any file is deleted: all live keys of the removed
// tables must be in the added tables. Otherwise it reverts the change and fails the store. If the
// process exits before the check, Recover performs it on the next start. A failed manifest sync
// also fails the store, because Badger would delete new tables that the on-disk manifest may
// reference.
//
// See ADR 9.
package manifest
