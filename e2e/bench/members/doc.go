// Package members implements lightweight KIP-848 consumer group members. Each has one coordinator
// connection and shares a fetch client, so a thousand can run on the same machine as the cluster.
//
// Members follow the Java consumer's timing: they heartbeat at the coordinator's interval and
// immediately after an assignment change. A partition counts as consumed after its owner fetches a
// record.
package members
