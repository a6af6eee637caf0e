// Package messaging tests the features that applications use to exchange records, with real clients
// and node failures. The suites share a package because each package links a copy of the broker.
// The prefix of a file names its suite:
//
//   - client_metrics: Brokers forward the metrics that clients push (KIP-714).
//   - fetch: Fetch responses are sent directly from reused read buffers. Consumers must receive the
//     correct records even if they read slowly, disconnect early or request large amounts of data.
//     With -race, brokers poison released buffers. E2E_LONG=1 extends the test to several minutes.
//   - group: Members join, leave and disconnect while brokers are killed. Every record must be
//     consumed, and a member must not commit offsets for a partition that has been reassigned.
//   - registry: The built-in schema registry serves, validates and recovers schemas.
//   - txn: Transactions survive coordinator changes. In a consume-transform-produce workload,
//     read_committed consumers must see exactly one output record per input record.
package messaging
