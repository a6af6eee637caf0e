// Package assignor implements server-side partition and task assignment. Topics and members are
// identified by index; the caller manages names, IDs and epochs.
//
// The consumer group assignors (KIP-848) give each subscribed partition to exactly one subscriber.
// Uniform balances partition counts and minimizes movement. Range assigns contiguous ranges per
// topic, so matching partitions of copartitioned topics go to one member. Simple serves share
// groups and Sticky serves streams groups. All assignors are deterministic.
package assignor
