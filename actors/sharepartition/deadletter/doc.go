// Package deadletter writes the dead-letter records of share groups (KIP-1191). Each record that is
// rejected or reaches the delivery limit produces one record in the group's dead-letter topic.
//
// # Concepts
//
//   - A Request identifies a group and the source records of one partition.
//   - A Destination is a group's dead-letter configuration.
//   - Routes link source topics to the dead-letter topics that contain copies of their records.
//   - A Writer executes one request at a time per destination topic. The caller retries failures.
//
// # Invariants
//
//   - A dead-letter record identifies its source by group, topic, partition and offset. Consumers
//     can use these to detect duplicates, which can occur when the leader changes or the group
//     becomes empty.
//   - A failure never drops a record. A record is dropped, logged and counted only if its group no
//     longer has a dead-letter topic, or if it would circulate between dead-letter topics.
//   - Every write is authorized for the clients that configured the destination (ADR 24).
//   - Producer-supplied headers with the reserved prefix are never copied.
package deadletter
