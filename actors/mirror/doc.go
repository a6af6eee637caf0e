// Package mirror copies topics from another cluster at their original offsets (ADR 28).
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
//
// # Files
//
//   - service.go: starts and stops workers
//   - worker.go, tasks.go: the actor, and its scheduling of partitions
//   - fetcher.go, fetch_size.go, fetch_turns.go, progress.go, partition.go: fetches and imports
//   - gaps.go, verifier.go: detection of tombstones and markers that the source removed
//   - overrides.go: settings in which the destination differs from the source
//   - faults.go: conditions that stop a partition
//   - syncer.go, offsets.go: topics, settings and group offsets
//   - acls.go: ACLs, which must precede the data that they protect
//   - schema_barrier.go, schema_merge.go: schemas, which must precede the records that use them
//   - shares.go: the start offsets of share groups
//   - promote.go, cutover.go: promotion, and the comparison and copies that precede it
//   - admin.go, status.go, rpc.go: administration and status
//   - diff: the differences between both clusters
//   - migration: checking, verification and failback, which use the operator's credentials and
//     therefore run in the client
//   - source: the client of the source cluster
//
// # Code in other packages
//
// Replicated state belongs to the deterministic state machines:
//
//   - raft/metadata/mirrors.go, raft/metadata/topic_operations.go: definitions and read-only topics
//   - raft/metadata/mirror_recopy.go: replacement of a partition
//   - raft/partition/stage_import.go, raft/partition/import_state.go: imports, also used by restores
//   - actors/replica/import.go: the replica message for an import
//   - protocol/coordination/group/offsets/mirror.go: copied offsets in the group coordinator
//
// The remaining code connects or displays the Service:
//
//   - actors/node/mirror.go: construction
//   - actors/web/httpapi/mirrors.go, protocol/adminapi/mirror.go: admin API
//   - actors/web/console/mirrors.go, actors/telemetry/mirrors.go: console and metrics
//   - cmd/troupe/mirror.go, cmd/troupe/cli/mirrors: commands
//
// The end-to-end tests are in e2e/offsite and e2e/sim/mirror_test.go.
package mirror
