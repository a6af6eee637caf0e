package schema

import "crypto/sha256"

// Digest is a SHA-256 hash. Digests are never stored or transmitted, so their input can change.
type Digest = [sha256.Size]byte

// identity holds the results of Parsed.Identity.
type identity struct{ plain, normalized Digest }

func newIdentity(plain, normalized string) identity {
	return identity{plain: sha256.Sum256([]byte(plain)), normalized: sha256.Sum256([]byte(normalized))}
}

// Identity returns digests of the schema's structure before and after normalization. They do not
// change if a client parses and prints the schema. They cover referenced types only for Avro, and
// do not cover the indexes of nested Protobuf messages.
//
// Lookups compare digests instead of text, because libraries print a schema differently.
func (p *Parsed) Identity() (plain, normalized Digest) {
	id := p.identity()
	return id.plain, id.normalized
}

// InheritedIdentity returns the Identity of the version that Confluent's registry stores for p.
// That registry discards the custom options of a Protobuf descriptor.
func (p *Parsed) InheritedIdentity() (plain, normalized Digest) {
	id := p.inheritedIdentity()
	return id.plain, id.normalized
}

// MessageIndexes returns a digest of the indexes by which a Protobuf record names its message type in
// p. Schemas of other types return zero values.
//
// Map fields and groups generate nested messages. protoc counts these when it numbers the declared
// messages, but a parser of the source does not. ambiguous reports that the two numberings of p differ.
func (p *Parsed) MessageIndexes() (indexes Digest, ambiguous bool) {
	if s, ok := p.typed.(*protobufSchema); ok {
		return s.indexes, s.ambiguous
	}
	return Digest{}, false
}
