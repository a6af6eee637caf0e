// Package mirror copies topics from another cluster at their original offsets (ADR 92).
//
// Each node has a Service, which runs two loops per mirror. The worker fetches batches for the
// partitions that the node leads and imports them through the replica actors. The syncer is active
// only on the metadata leader: it discovers topics, copies settings, group offsets and ACLs, and
// completes promotions.
//
// Neither loop has durable state of its own. The mirror's definition is in the cluster metadata,
// and each partition's position is in its log, so a new leader continues where the previous leader
// stopped.
//
// The package uses sockets and goroutines directly and is not simulated. It starts neither until a
// mirror exists.
package mirror
