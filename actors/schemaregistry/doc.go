// Package schemaregistry runs the state machine of protocol/registry on a node (ADR 34).
//
// One task per node follows the _schemas partition, owns the state and publishes immutable
// snapshots. Requests read a snapshot. A change is forwarded to the partition's leader, which
// evaluates it against its snapshot and appends the records on the condition that the log has not
// grown. Only that condition is needed for safety: forwarding avoids conflicts.
//
// Produced records are validated against the snapshots, on the goroutine of their connection.
// Parsing and validation run in work pools, which divide CPU time and memory among tenants.
//
// Package actors/web/registryapi authorizes requests and implements the REST API.
package schemaregistry
