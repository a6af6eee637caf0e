// Package manifest keeps Badger from losing what lies in its tables.
//
// A compaction of Badger 4.9.6 forgets the error of a table that could not be written: it takes the
// tables that it read off the list of tables, puts those on it that were written, and deletes the
// files of the former. Whatever was in the missing one is gone: a disk that refuses one write, or a
// process without descriptors for a moment, costs acknowledged data.
//
// So each change of the list is checked before a file is deleted for it: what was in the tables
// that it takes away must be in those that it adds (see Watch). If it is not, the change is taken
// back and the store ends. A process that ended in between leaves the change to Finish. The store
// ends as well if the list cannot be synced: Badger would delete the new tables, which the disk may
// have on the list.
//
// See docs/adr/0057.
package manifest
