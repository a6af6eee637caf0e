package recordcodec

import (
	"encoding/binary"
	"strconv"

	"github.com/google/uuid"
)

// Identifier is the encoded reference from a record to its schema: byte 0 and a 32-bit ID, or byte
// 1 and a GUID.
type Identifier []byte

// MaxIdentifierBytes is the length of an Identifier with a GUID.
const MaxIdentifierBytes = 17

const idBytes = 5

// Names of the record headers that can contain an Identifier. A header takes precedence over a
// prefix of the data.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// NewIdentifier returns the Identifier of a schema ID.
func NewIdentifier(id int) Identifier { return binary.BigEndian.AppendUint32([]byte{0}, uint32(id)) }

// CutIdentifier splits data after its leading Identifier. id is nil if data has none.
func CutIdentifier(data []byte) (id Identifier, rest []byte) {
	switch {
	case len(data) >= idBytes && data[0] == 0:
		return data[:idBytes], data[idBytes:]
	case len(data) >= MaxIdentifierBytes && data[0] == 1:
		return data[:MaxIdentifierBytes], data[MaxIdentifierBytes:]
	}
	return nil, data
}

// IsGUID reports whether id contains a GUID instead of a number.
func (id Identifier) IsGUID() bool { return len(id) == MaxIdentifierBytes }

// Number returns the schema ID. IsGUID must be false.
func (id Identifier) Number() int32 { return int32(binary.BigEndian.Uint32(id[1:])) }

// GUID returns the schema GUID. IsGUID must be true.
func (id Identifier) GUID() uuid.UUID { return uuid.UUID(id[1:]) }

// String returns a description such as "ID 7".
func (id Identifier) String() string {
	if id.IsGUID() {
		return "GUID " + id.GUID().String()
	}
	return "ID " + strconv.Itoa(int(id.Number()))
}
