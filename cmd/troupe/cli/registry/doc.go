// Package registry is what the command line does with a registry of schemas: any that speaks
// Confluent's interface over HTTP. No broker is asked.
//
// A subject has versions, and each version is a schema, which has an id. A compatibility level
// says which new versions a subject takes, and a mode whether it takes any. A context is a registry
// within the registry, with subjects and ids of its own.
package registry
