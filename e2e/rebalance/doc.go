// Package rebalance simulates thousands of classic, consumer, share and streams group members.
//
// A [Member] is a client-side state machine that generates requests and handles responses. It has
// no sockets or clock, so tests can drive it in virtual time and benchmarks over real connections.
// A [Group] tracks assignments and detects partitions with two owners.
package rebalance
