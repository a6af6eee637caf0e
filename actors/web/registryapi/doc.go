// Package registryapi implements the REST API of Confluent Schema Registry on
// actors/schemaregistry. It parses and authorizes requests and selects the consistency of each read
// (ADR 34).
//
// The route table in handler.go lists the endpoints. A handler obtains a subject only through
// request.subject or request.scope, a version through request.findReadable or
// request.firstReadable, and a list through request.visible. These apply the rules of
// schemaregistry.Access.
package registryapi
