package classic

import (
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Describe returns the DescribeGroups result for id. An unknown group has state Dead.
func (s *Service) Describe(id string, version int16) kmsg.DescribeGroupsResponseGroup {
	out := kmsg.NewDescribeGroupsResponseGroup()
	out.Group, out.State, out.AuthorizedOperations = id, dead.String(), math.MinInt32
	out.Members = []kmsg.DescribeGroupsResponseGroupMember{}

	g := s.lookupGroup(id)
	if g == nil {
		if version >= 6 {
			message := "Group " + id + " not found."
			if s.manager.Membership(id) != nil {
				message = "Group " + id + " is not a classic group."
			}
			out.ErrorCode, out.ErrorMessage = kerr.GroupIDNotFound.Code, &message
		}
		return out
	}

	out.State, out.ProtocolType = g.state.String(), g.protocolType
	if g.state == stable {
		out.Protocol = g.protocol
	}

	for _, m := range g.sortedMembers() {
		described := kmsg.NewDescribeGroupsResponseGroupMember()
		described.MemberID, described.InstanceID, described.ClientID, described.ClientHost = m.ID, m.Instance, m.ClientID, m.ClientHost
		described.ProtocolMetadata, described.MemberAssignment = []byte{}, []byte{}
		if g.state == stable {
			described.ProtocolMetadata, described.MemberAssignment = m.metadata(g.protocol), m.Assignment
		}
		out.Members = append(out.Members, described)
	}
	return out
}
