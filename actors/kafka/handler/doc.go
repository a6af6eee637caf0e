// Package handler implements the Kafka APIs. Each handler authorizes and validates a request, calls
// a replica, the metadata store or a coordinator, and sends the response.
//
// # Main types
//
//   - API describes one API key: its versions, required permission and handler (request_apis.go).
//   - Table dispatches a node's requests to the handlers (request_dispatch.go).
//   - Call holds one request and the services that its handler needs.
//   - Cluster provides the node's services. It is implemented by actors/node.
//   - Groups provides the node's group coordinators. It is implemented by coordinator.Host.
//
// # Invariants
//
//   - Only the APIs in the table are advertised and served.
//   - Handlers access topics, groups and the cluster only through security_authorize.go, which
//     checks the ACLs.
//   - A handler runs on the connection's reader goroutine and must not block. Blocking work runs in
//     Call.Go.
//   - Every request is completed exactly once.
//
// # Files
//
// The prefix of a file name identifies its API family:
//
//   - request: the API table, dispatch and helpers shared by all handlers.
//   - produce: Produce, batch validation and tracing.
//   - fetch: Fetch, fetch sessions, ListOffsets and OffsetForLeaderEpoch.
//   - topic: creating, describing and deleting topics, adding partitions and DeleteRecords. Package
//     topicadmin validates and commits the changes.
//   - group: coordinator lookup, classic, consumer and streams groups, and committed offsets.
//   - share: share groups, share sessions and acknowledgements.
//   - txn: producer IDs and transactions.
//   - config: listing, describing and altering configuration.
//   - cluster: Metadata, leader elections, reassignments, the metadata quorum, features and log
//     directories.
//   - security: authorization, ACLs, SASL, SCRAM credentials and delegation tokens.
//   - client: client quotas and client telemetry.
//
// Start with request_table.go and request_apis.go. Then read produce.go, or group_offset_commit.go
// for a handler that calls a coordinator. To add an API, see docs/internals/making-changes.md.
package handler
