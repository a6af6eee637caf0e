// Package nodetest waits until a particular node has the writes that its cluster has acknowledged.
//
// An acknowledgement means that a majority has a write, and the ISR tolerates lag. Neither shows
// that a given follower has it. A test that stops, damages, inspects or queries one node after a
// write must therefore call [WaitCaughtUp] first, normally through its cluster harness. The same
// applies to topics, configurations, ACLs and users, which are writes to the metadata log.
package nodetest
