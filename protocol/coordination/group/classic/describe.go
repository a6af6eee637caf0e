package classic

import (
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Describe returns the DescribeGroups result for id. An unknown group has state Dead.
func (s *Service) Describe(id string, version int16) kmsg.DescribeGroupsResponseGroup {
	out := kmsg.NewDescribeGroupsResponseGroup()
	out.Group = id
	out.State = dead.String()
	out.AuthorizedOperations = math.MinInt32
	out.Members = []kmsg.DescribeGroupsResponseGroupMember{}

	g := s.lookupGroup(id)
	if g == nil {
		if version >= 6 {
			message := "Group " + id + " not found."
			if s.manager.Membership(id) != nil {
				message = "Group " + id + " is not a classic group."
			}
			out.ErrorCode = kerr.GroupIDNotFound.Code
			out.ErrorMessage = &message
		}
		return out
	}

	out.State = g.state.String()
	out.ProtocolType = g.protocolType
	if g.state == stable {
		out.Protocol = g.protocol
	}

	for _, m := range g.sortedMembers() {
		described := kmsg.NewDescribeGroupsResponseGroupMember()
		described.MemberID = m.ID
		described.InstanceID = m.Instance
		described.ClientID = m.ClientID
		described.ClientHost = m.ClientHost
		described.ProtocolMetadata = []byte{}
		described.MemberAssignment = []byte{}
		if g.state == stable {
			described.ProtocolMetadata = m.metadata(g.protocol)
			described.MemberAssignment = m.Assignment
		}
		out.Members = append(out.Members, described)
	}
	return out
}
