// Package deadletter writes the dead-letter records of share groups (KIP-1191). Each record that is
// rejected or reaches the delivery limit produces one record in the group's dead-letter topic.
//
// # Concepts
//
//   - A Request identifies a group and the source records of one partition.
//   - A Destination is a group's dead-letter configuration.
//   - Routes link source topics to the dead-letter topics that contain copies of their records.
//   - A Writer executes one request at a time per destination topic and retries transient errors.
//
// # Invariants
//
//   - A dead-letter record identifies its source by group, topic, partition and offset. Consumers
//     can use these to detect duplicates, which can occur when the leader changes or the group
//     becomes empty.
//   - A failing write is abandoned and logged within a bounded time. The group continues, and the
//     source record stays in its topic.
//   - Every write is authorized for the clients that configured the destination (ADR 24).
//   - Producer-supplied headers with the reserved prefix are never copied.
package deadletter
