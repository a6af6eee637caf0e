// Package recordcodec defines how the console and the CLI display, search and produce the keys and
// values of records. Data with a schema uses Confluent's wire format, and users see it as JSON.
//
// The package imports no schema parser, so that an embedded broker does not compile one.
package recordcodec
