// Package history records client operations and verifies consistency guarantees. Check reports
// these violations:
//   - Lost: an acknowledged record is missing from its acknowledged offset.
//   - Reordered: a producer's records in a partition are not in send order.
//   - Duplicated: an idempotent producer's record appears more than once.
//   - Invented: the log contains a record that was never sent or was permanently rejected.
//   - Reused: different values were observed at the same offset.
//   - HighWatermark: the high watermark regressed, except in a response from a leader of an earlier
//     epoch.
//   - Minority: a node accepted and acknowledged a record while it had no quorum.
//   - Committed: a group's committed offset regressed.
//
// CheckTransactions also reports:
//   - Torn: only some of a transaction's records and offsets took effect.
//   - AbortedRead: a read_committed consumer received an aborted record (G1a).
//
// Anomalies detects G0, G1a, G1b and G1c in the transaction dependency graph. Linearizable checks a
// stronger property for partitions written one record at a time. CheckCopy applies the history to
// a restored backup or a promoted mirror.
//
// A Recorder is safe for concurrent use. The checks run once, after the test has read the final
// log.
package history
