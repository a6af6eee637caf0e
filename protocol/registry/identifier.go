package registry

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"

	"github.com/google/uuid"
)

// Identifier is the encoded reference from a record to its schema: byte 0 and a 32-bit ID, or byte
// 1 and a GUID.
type Identifier []byte

// MaxIdentifierBytes is the length of an Identifier with a GUID.
const MaxIdentifierBytes = 17

const idBytes = 5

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

func (id Identifier) number() int32 { return int32(binary.BigEndian.Uint32(id[1:])) }

func (id Identifier) String() string {
	if len(id) == idBytes {
		return "ID " + strconv.Itoa(int(id.number()))
	}
	return "GUID " + uuid.UUID(id[1:]).String()
}

// Identified returns the version with an identifier under the first of the subjects that has one,
// or nil. It may be soft-deleted. A subject can be an alias, or a prefix within one context
// followed by "*".
func (s *State) Identified(id Identifier, subjects []string) *Version {
	for _, subject := range subjects {
		subject, isPrefix := strings.CutSuffix(subject, "*")
		subject = Qualify("", subject)
		if !isPrefix {
			subject = s.ResolveAlias(subject)
		}
		if v := s.identifiedIn(id, subject, isPrefix); v != nil {
			return v
		}
	}
	return nil
}

func (s *State) identifiedIn(id Identifier, subject string, isPrefix bool) *Version {
	context := ContextOf(subject)
	withID := func(id int32) *Version {
		return First(ascend(s.byID, &Version{context: context, ID: id, Subject: subject}, func(v *Version) bool {
			return v.context == context && v.ID == id &&
				(v.Subject == subject || isPrefix && strings.HasPrefix(v.Subject, subject))
		}))
	}
	if len(id) == idBytes {
		return withID(id.number())
	}
	// An import can give one GUID several IDs.
	for pivot := (&Version{GUID: uuid.UUID(id[1:]), context: context}); ; {
		next := First(ascend(s.byGUID, pivot, func(v *Version) bool { return v.GUID == pivot.GUID && v.context == context }))
		if next == nil {
			return nil
		}
		if v := withID(next.ID); v != nil || next.ID == math.MaxInt32 {
			return v
		}
		pivot.ID = next.ID + 1
	}
}
