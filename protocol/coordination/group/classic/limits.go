package classic

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// Limits for classic members, in addition to those in package member.
const (
	maxTypeBytes      = 255     // protocol type or name
	maxProtocols      = 100     // per member
	maxJoinBytes      = 1 << 20 // total protocol metadata per member
	maxMemberIDBytes  = 512     // client ID plus random suffix
	maxPendingMembers = 10_000  // issued but unused member IDs per group
)

// ValidateJoin checks r against the size and session timeout limits.
func (s *Service) ValidateJoin(r *kmsg.JoinGroupRequest) *kerr.Error {
	switch {
	case r.Group == "" || len(r.Group) > offsets.MaxGroupIDBytes:
		return kerr.InvalidGroupID
	case r.SessionTimeoutMillis < s.config.MinSessionTimeoutMS || r.SessionTimeoutMillis > s.config.MaxSessionTimeoutMS:
		return kerr.InvalidSessionTimeout
	case r.InstanceID != nil && len(*r.InstanceID) > member.MaxInstanceBytes:
		return kerr.InvalidRequest
	case len(r.MemberID) > maxMemberIDBytes: // longer than any issued ID
		return kerr.UnknownMemberID
	case len(r.ProtocolType) > maxTypeBytes || len(r.Protocols) > maxProtocols:
		return kerr.InconsistentGroupProtocol
	}

	metadataBytes := 0
	for _, p := range r.Protocols {
		if len(p.Name) > maxTypeBytes {
			return kerr.InconsistentGroupProtocol
		}
		metadataBytes += len(p.Metadata)
	}
	if metadataBytes > maxJoinBytes {
		return kerr.MessageTooLarge
	}
	return nil
}

// CloneUniqueProtocols returns the first protocol of each name. It copies metadata and drops tags,
// which would otherwise retain the request buffer.
func CloneUniqueProtocols(protocols []kmsg.JoinGroupRequestProtocol) []kmsg.JoinGroupRequestProtocol {
	out := make([]kmsg.JoinGroupRequestProtocol, 0, len(protocols))
	for _, p := range protocols {
		if !slices.ContainsFunc(out, func(q kmsg.JoinGroupRequestProtocol) bool { return q.Name == p.Name }) {
			out = append(out, kmsg.JoinGroupRequestProtocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
		}
	}
	return out
}
