package sasl

import (
	"bytes"
	"strings"
)

// ClaimedUser returns the unverified user name in the first message of an exchange, truncated to
// MaxUserNameBytes. It returns "" if the message has no name, as with OAUTHBEARER.
func ClaimedUser(mechanism string, first []byte) string {
	switch mechanism {
	case NamePlain:
		if parts := bytes.SplitN(first, []byte{0}, 3); len(parts) == 3 {
			return string(parts[1][:min(len(parts[1]), MaxUserNameBytes)])
		}
	case NameScramSHA256, NameScramSHA512:
		for field := range strings.SplitSeq(string(first), ",") {
			if name, ok := strings.CutPrefix(field, "n="); ok {
				return unescape.Replace(strings.Clone(name[:min(len(name), MaxUserNameBytes)]))
			}
		}
	}
	return ""
}

// unescape decodes the name escapes of SCRAM and OAUTHBEARER (RFC 5802).
var unescape = strings.NewReplacer("=2C", ",", "=3D", "=")
