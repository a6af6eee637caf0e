package metadata

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// maxTopicName is the longest topic name that Kafka allows.
const maxTopicName = 249

// ValidateTopicName tells why a name may not be a topic's, by Kafka's rules; nil if it may.
func ValidateTopicName(name string) *protocol.Error {
	switch {
	case name == "":
		return protocol.Errorf(kerr.InvalidTopicException, "Topic name is invalid: the empty string is not allowed")
	case name == "." || name == "..":
		return protocol.Errorf(kerr.InvalidTopicException, "Topic name is invalid: '%s' is not allowed", name)
	case len(name) > maxTopicName:
		return protocol.Errorf(kerr.InvalidTopicException, "Topic name is invalid: the length of '%s' is longer than the max allowed length %d", name, maxTopicName)
	}
	for _, c := range []byte(name) {
		if !legal(c) {
			return protocol.Errorf(kerr.InvalidTopicException, "Topic name is invalid: '%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'", name)
		}
	}
	return nil
}

func legal(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-'
}

// tooLong tells why names take more than so many bytes as they are written; nil if they do not. In
// JSON a byte can take six, and a snapshot must fit one message. It is for who makes a command:
// what is applied counts bytes as they are, in every build alike.
func tooLong(of string, most int, names ...string) *protocol.Error {
	n := 0
	for _, name := range names {
		if n += len(name); n <= most {
			written, _ := json.Marshal(name) // every string can be
			n += len(written) - len(name) - len(`""`)
		}
	}
	if n > most {
		return protocol.Errorf(kerr.PolicyViolation, "The names in %s take more than %d bytes, as JSON writes them", of, most)
	}
	return nil
}

// WithoutDash makes of a random UUID one whose text, in base64 for URLs, does not begin with "-".
// So are Kafka's ids of clusters, topics and tokens: a command would take that for an option.
func WithoutDash(id [16]byte) [16]byte {
	const dash = 62 // as six bits
	if id[0]>>2 == dash {
		id[0] &^= 0x80
	}
	return id
}
