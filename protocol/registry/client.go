package registry

import "strings"

// Client identifies a library that does not assign Protobuf message indexes as protoc does. The zero
// value stands for all other libraries. The schema alone does not determine the indexes: Python and
// JavaScript submit the same descriptor for different ones. See ADR 34.
type Client string

// Confluent's client libraries.
const (
	JavaClient       Client = "java"
	JavaScriptClient Client = "javascript"
)

// countedMaps reports whether the client's message indexes count the map fields of source, and the
// entry messages of source or a descriptor. normalize is the request's parameter, because clients
// ignore the subject's setting.
func (c Client) countedMaps(schema Schema, normalize bool) (fields, entries bool) {
	if schema.isDescriptor() {
		return false, c != JavaScriptClient
	}
	// Only Java prints entry messages, so the second result does not depend on the client.
	return c != JavaClient && c != JavaScriptClient, !normalize
}

// isDescriptor reports whether the text is a base64 Protobuf descriptor.
func (s *Schema) isDescriptor() bool { return s.Type == Protobuf && !strings.ContainsAny(s.Text, ";{") }

// mayHaveMapEntries reports whether the text can be Protobuf source with explicit map entry messages.
func (s *Schema) mayHaveMapEntries() bool {
	return s.Type == Protobuf && strings.Contains(s.Text, "map_entry")
}
