package metadata

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// maxTopicName is the longest topic name that Kafka allows.
const maxTopicName = 249

// ValidateTopicName returns an error if name violates Kafka's topic naming rules.
func ValidateTopicName(name string) *protocol.Error {
	switch {
	case name == "":
		return protocol.Errorf(kerr.InvalidTopicException, "Topic name is invalid: the empty string is not allowed")
	case name == "." || name == "..":
		return protocol.Errorf(kerr.InvalidTopicException, "Topic name is invalid: '%s' is not allowed", name)
	case len(name) > maxTopicName:
		return protocol.Errorf(kerr.InvalidTopicException,
			"Topic name is invalid: the length of '%s' is longer than the max allowed length %d", name, maxTopicName)
	}

	for _, c := range []byte(name) {
		if !isLegalTopicChar(c) {
			return protocol.Errorf(kerr.InvalidTopicException,
				"Topic name is invalid: '%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'",
				name)
		}
	}
	return nil
}

func isLegalTopicChar(c byte) bool {
	isLetter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
	isDigit := c >= '0' && c <= '9'
	return isLetter || isDigit || c == '.' || c == '_' || c == '-'
}

// checkEncodedSize returns an error if the JSON encoding of names exceeds maxBytes. Escaping can
// expand a byte to six, and a snapshot must fit in one message. Only proposers use this check;
// apply counts raw bytes so that all versions agree.
func checkEncodedSize(subject string, maxBytes int, names ...string) *protocol.Error {
	n := 0
	for _, name := range names {
		n += len(name)
		if n <= maxBytes {
			encoded, _ := json.Marshal(name) // cannot fail for a string
			n += len(encoded) - len(name) - len(`""`)
		}
	}

	if n > maxBytes {
		return protocol.Errorf(kerr.PolicyViolation, "The names in %s exceed %d bytes when encoded as JSON",
			subject, maxBytes)
	}
	return nil
}

// WithoutLeadingDash adjusts a random UUID so that its base64url form does not start with "-",
// which CLIs would parse as a flag. Kafka's cluster, topic and token IDs have the same property.
func WithoutLeadingDash(id [16]byte) [16]byte {
	const dash = 62 // base64url value of '-'
	if id[0]>>2 == dash {
		id[0] &^= 0x80
	}
	return id
}
