// Package rebalance has thousands of members of groups of every kind come, go and settle at once.
//
// A [Member] is one as it sees itself: it says what it asks next, and takes what it is answered. It
// knows no sockets and no clock, so that whoever has it decides what lies between it and its
// coordinator: nothing but virtual time in the test of this package, a connection in the bench. A
// [Group] knows who has what, and tells if two members have one partition.
package rebalance
