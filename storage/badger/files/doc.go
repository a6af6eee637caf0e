// Package files manages Badger's files at the operating system level: listing, disk usage, page
// cache control, direct value reads and crash recovery of unsynced pages. It does not interpret
// Troupe's keys or values.
package files
