// Package assignor decides which member of a consumer group reads which partitions, for groups
// whose coordinator assigns the work (KIP-848). It knows topics and members by their position in a
// Group only; names, ids and epochs are its caller's.
//
// Both assignors give every partition that somebody reads to one member who reads its topic.
// Uniform balances how many each has and moves as few as it can; Range gives each member
// neighbouring partitions of every topic, so that what has one key in several topics meets at one
// member. What they return depends on what they are given and on nothing else.
package assignor
