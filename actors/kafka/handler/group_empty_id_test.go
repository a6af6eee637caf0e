package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestEmptyGroupID(t *testing.T) {
	send := func(handle func(*Call), r kmsg.Request) kmsg.Response {
		return callHandler[kmsg.Response](t, &fakeCluster{machine: metadata.NewMachine()}, func(c *Call) {
			c.groups = singleCoordinator{coord: group.New(group.Config{}, nil)}
			handle(c)
		}, r)
	}
	for api, code := range map[string]int16{
		"SyncGroup":    send(syncGroup, &kmsg.SyncGroupRequest{}).(*kmsg.SyncGroupResponse).ErrorCode,
		"LeaveGroup":   send(leaveGroup, &kmsg.LeaveGroupRequest{}).(*kmsg.LeaveGroupResponse).ErrorCode,
		"OffsetDelete": send(offsetDelete, &kmsg.OffsetDeleteRequest{}).(*kmsg.OffsetDeleteResponse).ErrorCode,
		"Heartbeat": send(func(c *Call) { heartbeat(c, nil) },
			&kmsg.HeartbeatRequest{}).(*kmsg.HeartbeatResponse).ErrorCode,
	} {
		if code != kerr.InvalidGroupID.Code {
			t.Errorf("%s: got %v, want INVALID_GROUP_ID", api, kerr.ErrorForCode(code))
		}
	}
	r := send(describeGroups, &kmsg.DescribeGroupsRequest{Groups: []string{""}}).(*kmsg.DescribeGroupsResponse)
	if g := r.Groups[0]; g.ErrorCode != 0 || g.State != "Dead" {
		t.Errorf("DescribeGroups: got %+v, want a dead group", g)
	}
}
