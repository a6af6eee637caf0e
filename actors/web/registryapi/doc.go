// Package registryapi implements the REST API of Confluent Schema Registry on
// actors/schemaregistry. It parses and authorizes requests and selects the consistency of each read
// (ADR 34).
//
// The route table in handler.go lists the endpoints. A handler obtains a subject only through
// request.subject or request.scope, and filters versions with request.visible. These authorize it.
package registryapi
