// Package redrive republishes dead-letter records, acting as a client of any Kafka cluster. The CLI
// and the console use it.
//
// # Concepts
//
//   - A Request selects a share group's dead-letter records and a rate limit, or a dry run.
//   - A Span is an offset range in a dead-letter partition.
//   - Progress is the set of complete records, which is committed to the group redrive.GROUP.
//   - A Client executes requests and returns a Result.
//   - Jobs runs requests in the background.
//
// # Invariants
//
//   - A dead-letter record is complete once it is republished or its source is known to be deleted.
//     Progress never includes an incomplete record, and does not depend on the record selection.
//   - A request that commits progress is the only member of that group, so the broker excludes
//     other requests. If its session expires, its next commit fails.
//   - A record that cannot be written blocks only the later records of its partition. A request
//     that starts at that record writes none of them.
//   - Regardless of header contents, records are read and written only in topics where the group
//     has offsets or that the request names.
//   - With ACLs, a topic that the request does not name receives only records that it already contains.
//   - A request buffers a bounded number of records, regardless of their contents.
package redrive
