package registry

import (
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"encoding/json"
	"slices"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// Schema types.
const (
	Avro     = "AVRO"
	Protobuf = "PROTOBUF"
	JSON     = "JSON"
)

// Latest selects the highest version of a subject.
const Latest = -1

// Reference binds a name in a schema, such as an import path, to a version of a subject. An
// unqualified subject is in the context of the referencing schema.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Schema is the content that an ID identifies.
type Schema struct {
	Type       string          `json:"schemaType,omitempty"` // empty means Avro
	References []Reference     `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Text       string          `json:"schema"`
}

// withDefaults gives equal schemas one representation.
func (s Schema) withDefaults() Schema {
	s.Type = cmp.Or(s.Type, Avro)
	s.Metadata = omitNull(s.Metadata)
	s.RuleSet = omitNull(s.RuleSet)
	return s
}

func (s *Schema) equal(other *Schema) bool {
	return s.Type == other.Type && s.Text == other.Text && slices.Equal(s.References, other.References) &&
		equalJSON(s.Metadata, other.Metadata) && equalJSON(s.RuleSet, other.RuleSet)
}

// digest returns the GUID that Confluent computes: an MD5 digest without UUID version bits.
// Different schemas can have the same digest, because it omits the type and the field boundaries.
func (s *Schema) digest() uuid.UUID {
	b := []byte(s.Text)
	for _, r := range s.References {
		b = binary.BigEndian.AppendUint32(appendStrings(b, r.Name, r.Subject), uint32(r.Version))
	}
	if s.Metadata != nil {
		b = decodeLeniently[metadata](s.Metadata).appendDigestInput(append(b, 1))
	}
	if s.RuleSet != nil {
		b = decodeLeniently[ruleSet](s.RuleSet).appendDigestInput(append(b, 1))
	}
	return md5.Sum(b)
}

// Version is a schema that is registered under a subject. It is immutable. Its JSON encoding is
// that of the REST API.
type Version struct {
	Subject string    `json:"subject"`
	Number  int32     `json:"version"`
	ID      int32     `json:"id"`
	GUID    uuid.UUID `json:"guid"`
	Schema
	Deleted bool `json:"deleted,omitempty"` // soft-deleted

	context string
	owner   fairshare.ID
	// fingerprint caches a pure function of the schema, so that lookups compile it only once.
	fingerprint *atomic.Pointer[fingerprint]
}

// Estimated memory of a stored object and of a reference, including the indexes.
const (
	objectOverheadBytes    = 320
	referenceOverheadBytes = 128
)

func (v *Version) bytes() int64 {
	n := objectOverheadBytes + len(v.Subject) + len(v.Text) + len(v.Metadata) + len(v.RuleSet)
	for _, r := range v.References {
		n += referenceOverheadBytes + len(r.Name) + len(r.Subject)
	}
	return int64(n)
}
