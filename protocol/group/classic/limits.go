package classic

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// What a member of a classic group may choose beside what those of all kinds may.
const (
	maxTypeBytes   = 255     // of a protocol's type or name
	maxProtocols   = 100     // of a member
	maxJoinBytes   = 1 << 20 // of all that a member says for its protocols
	maxJoinedBytes = 512     // of a member's id, which is made of its client's and of a random part
	maxPending     = 10_000  // ids of a group that were handed out and not joined with
)

// Check tells why a request cannot become a member's, nil if it can.
func (c *Groups) Check(r *kmsg.JoinGroupRequest) *kerr.Error {
	switch {
	case r.Group == "" || len(r.Group) > offsets.MaxGroupIDBytes:
		return kerr.InvalidGroupID
	case r.SessionTimeoutMillis < c.config.MinSessionTimeoutMS || r.SessionTimeoutMillis > c.config.MaxSessionTimeoutMS:
		return kerr.InvalidSessionTimeout
	case r.InstanceID != nil && len(*r.InstanceID) > member.MaxInstanceBytes:
		return kerr.InvalidRequest
	case len(r.MemberID) > maxJoinedBytes: // nobody was given such an id
		return kerr.UnknownMemberID
	case len(r.ProtocolType) > maxTypeBytes || len(r.Protocols) > maxProtocols:
		return kerr.InconsistentGroupProtocol
	}
	said := 0
	for _, p := range r.Protocols {
		if len(p.Name) > maxTypeBytes {
			return kerr.InconsistentGroupProtocol
		}
		said += len(p.Metadata)
	}
	if said > maxJoinBytes {
		return kerr.MessageTooLarge
	}
	return nil
}

// Once copies a list of protocols, without what it names again: the first counts. What is kept must
// not keep the request that it came in, which its metadata and tags are parts of.
func Once(protocols []kmsg.JoinGroupRequestProtocol) []kmsg.JoinGroupRequestProtocol {
	out := make([]kmsg.JoinGroupRequestProtocol, 0, len(protocols))
	for _, p := range protocols {
		if !slices.ContainsFunc(out, func(q kmsg.JoinGroupRequestProtocol) bool { return q.Name == p.Name }) {
			out = append(out, kmsg.JoinGroupRequestProtocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
		}
	}
	return out
}
