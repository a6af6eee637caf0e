// Package mirror copies topics from another cluster at their original offsets (ADR 92).
//
// Each node has a Service, which runs one worker actor per mirror. Leadership changes, deadlines and
// the results of I/O are messages to the worker. It fetches batches for the partitions that the node
// leads and imports them through the replica actors. On the metadata leader, it also discovers
// topics, copies ACLs, settings and group offsets, and completes promotions.
//
// A worker has no durable state. The mirror's definition is in the cluster metadata, and each
// partition's position is in its log, so a new leader continues where the previous leader stopped.
//
// The package blocks only through the node's Runtime and reaches the source only through
// source.Remote, so the simulator can run it.
package mirror
