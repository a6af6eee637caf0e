package sharepartition

import (
	"strconv"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

// MemberKey returns the key that identifies a member's session and record locks. Member IDs are
// visible to every client that may describe the group, so the key includes the principal. Another
// principal that uses the same ID cannot release or acknowledge the member's records.
func MemberKey(p authz.Principal, memberID string) string {
	return strconv.Quote(p.String()) + memberID
}

// MemberID returns the client-supplied part of a MemberKey.
func MemberID(key string) string {
	principal, _ := strconv.QuotedPrefix(key) // empty if the key has no principal
	return key[len(principal):]
}
