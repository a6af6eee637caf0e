// Package jsonschema parses JSON Schemas, validates records and checks compatibility between schema
// versions. Schemas and records are untrusted, so every operation has a cost limit.
//
// The santhosh-tekuri/jsonschema compiler checks a schema against its metaschema and resolves its
// references. Parse converts the result into a graph of nodes that is the same for all drafts.
// Validation and compatibility checks walk that graph and count their steps. They do not use the
// library's validator, which cannot be interrupted and takes exponential time on some schemas.
//
// docs/reference/schema-formats.md lists the rules and limits.
package jsonschema
