// Package schema parses, prints and compares Avro, Protobuf and JSON schemas, validates records and
// converts them to and from JSON. Parse compiles a schema without I/O; Registry fetches schemas
// from a registry over HTTP. Libraries parse and print Protobuf, compile JSON Schema and decode
// Avro values. ADR 34 explains why the Avro parser and the validators are Troupe's own.
//
// Records use Confluent's wire format: a zero byte, the registry's schema ID and, for Protobuf,
// message indexes. Producers control the data and often the schema, so the package limits the
// resources that either can consume. See docs/reference/schema-formats.md.
package schema
