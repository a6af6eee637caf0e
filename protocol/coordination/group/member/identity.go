package member

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// Identity holds the member identification fields of a heartbeat request.
type Identity struct {
	Group, ID      string
	AllowEmptyID   bool // the coordinator may generate the member ID
	Instance, Rack *string
	Epoch          int32
}

// Validate returns INVALID_REQUEST if a field is empty, too long or out of range.
func (i Identity) Validate() *protocol.Error {
	invalid := func(s *string, limit int) bool { return s != nil && (*s == "" || len(*s) > limit) }

	reason := ""
	switch {
	case i.Group == "":
		reason = "GroupId can't be empty."
	case len(i.Group) > offsets.MaxGroupIDBytes:
		reason = "GroupId can't be longer than 1024 bytes."
	case invalid(i.Instance, MaxInstanceBytes):
		reason = "InstanceId can't be empty, or longer than 255 bytes."
	case invalid(i.Rack, MaxRackBytes):
		reason = "RackId can't be empty, or longer than 255 bytes."
	case i.ID == "" && !i.AllowEmptyID, len(i.ID) > MaxMemberBytes:
		reason = "MemberId can't be empty, or longer than 255 bytes."
	case i.Epoch < StaticLeaveEpoch:
		reason = "MemberEpoch is invalid."
	default:
		return nil
	}

	return protocol.Errorf(kerr.InvalidRequest, "%s", reason)
}

// CheckInstanceOwner checks that the sender owns its instance ID or may claim it. static maps
// instance IDs to member IDs, and isReleased reports whether a joining member may replace the
// owner. i.Instance must not be nil.
func (i Identity) CheckInstanceOwner(static map[string]string, isReleased bool) *protocol.Error {
	switch owner, isJoin := static[*i.Instance], i.Epoch == JoinEpoch; {
	case owner == "" && !isJoin:
		return protocol.Errorf(kerr.UnknownMemberID, "Instance id %s is unknown.", *i.Instance)
	case owner == "" || owner == i.ID:
		return nil
	case !isJoin:
		return protocol.Errorf(kerr.FencedInstanceID,
			"Static member %s with instance id %s was fenced by member %s.", i.ID, *i.Instance, owner)
	case !isReleased:
		return protocol.Errorf(kerr.UnreleasedInstanceID,
			"Static member %s with instance id %s cannot join the group because the instance id is "+
				"owned by member %s.", i.ID, *i.Instance, owner)
	}
	return nil
}
