// Package registry implements `troupe registry` for any schema registry with a Confluent-compatible
// HTTP API. It connects to brokers only to find the built-in registry.
//
// A subject has versions, each of which is a schema with an ID. The compatibility level determines
// which new versions a subject accepts, and the mode determines whether it is writable. A context
// is a namespace with its own subjects and IDs.
package registry
