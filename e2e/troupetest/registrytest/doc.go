// Package registrytest adds the built-in schema registry to a troupetest cluster. It is a separate
// package, so that other tests do not compile the registry and its parsers.
package registrytest
