// Package host is the part of the schema registry that every node contains: access to the _schemas
// partition, and the interface through which a node runs the optional service (ADR 34). It does not
// import the registry or a schema parser, so applications without a registry do not compile them.
package host
