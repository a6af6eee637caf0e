package member

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Sender is who sends a heartbeat, as it says itself.
type Sender struct {
	Group, ID      string
	Unnamed        bool // it may have no id yet
	Instance, Rack *string
	Epoch          int32
}

// Refused tells why nobody can be a member as such, nil if somebody can.
func (s Sender) Refused() *protocol.Error {
	wrong := func(s *string, limit int) bool { return s != nil && (*s == "" || len(*s) > limit) }
	why := ""
	switch {
	case s.Group == "" || len(s.Group) > offsets.MaxGroupIDBytes:
		why = "GroupId can't be empty, or longer than 1024 bytes."
	case wrong(s.Instance, MaxInstanceBytes):
		why = "InstanceId can't be empty, or longer than 255 bytes."
	case wrong(s.Rack, MaxRackBytes):
		why = "RackId can't be empty, or longer than 255 bytes."
	case s.ID == "" && !s.Unnamed || len(s.ID) > MaxMemberBytes:
		why = "MemberId can't be empty, or longer than 255 bytes."
	case s.Epoch < LeavesAWhile:
		why = "MemberEpoch is invalid."
	default:
		return nil
	}
	return protocol.Errorf(kerr.InvalidRequest, "%s", why)
}
