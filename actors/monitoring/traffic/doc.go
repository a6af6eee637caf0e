// Package traffic determines who causes a cluster's load, which topics are in use, and when a disk
// fills.
//
// A Table counts one node's requests by principal, client ID and topic. Each node responds to a
// Request with a NodeReport, and Merge combines them into the Report that the CLI and the console
// display. A DiskHistory measures the growth of a disk.
//
// Invariants: every request counts in exactly one row, so rows can be added, and omitting the rows
// of a topic hides all of its traffic. The number of rows and of exported principals is bounded. A
// request of a known client neither allocates, reads the clock nor takes the table's lock.
package traffic
