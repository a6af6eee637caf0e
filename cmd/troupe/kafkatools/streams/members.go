package streams

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/groups"
)

// group is that of the application; an empty one if there is none. One that was listed has to be
// described: it may have members.
func (r *reset) group(ctx context.Context, listed bool) (*groups.GroupDescription, error) {
	g, err := groups.DescribeGroup(ctx, r.Session, r.id)
	switch {
	case errors.Is(err, groups.ErrGroupNotFound) && listed:
		return nil, cli.Failf("the group %s is there, and its coordinator does not tell who is in it: try again", cli.Sanitize(r.id))
	case errors.Is(err, groups.ErrGroupNotFound):
		return &groups.GroupDescription{Group: r.id}, nil
	case err == nil && g.Type == "share":
		return nil, cli.Failf("%s is a share group, and no application of Kafka Streams: `troupe group reset` moves it", cli.Sanitize(r.id))
	}
	return g, err
}

// active is the error of an application that has members.
func (r *reset) active(g *groups.GroupDescription) error {
	return cli.Failf("Consumer group '%s' is still active and has following members: %s. Stop all instances of the application; --force removes members that have stopped without leaving",
		cli.Sanitize(r.id), strings.Join(groups.MemberLabels(g), ", "))
}

// expel takes all members out of the group. A dry run only says so, unlike that of Kafka.
func (r *reset) expel(ctx context.Context, g *groups.GroupDescription) error {
	if g.MemberCount == 0 {
		return nil
	}
	fmt.Fprintf(r.Out, "Force deleting all active members in the group: %s\n", cli.EscapeNonPrintable(r.id))
	if r.dry {
		return nil
	}
	leave := r.leaveClassic
	if g.Type == "streams" {
		leave = r.leaveStreams
	}
	for _, m := range g.Members {
		if err := leave(ctx, r.Client.Broker(int(g.Coordinator)), m.Member); err != nil && !errors.Is(err, kerr.UnknownMemberID) {
			return cli.Failf("%s was not removed: %s", cli.Sanitize(m.Member), cli.DescribeError(err, ""))
		}
	}
	return nil
}

func (r *reset) leaveClassic(ctx context.Context, coordinator kmsg.Requestor, member string) error {
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group, request.MemberID, request.Members = r.id, member, []kmsg.LeaveGroupRequestMember{{MemberID: member}}
	answer, err := request.RequestWith(ctx, coordinator)
	if err != nil {
		return err
	}
	if answer.ErrorCode == 0 && len(answer.Members) > 0 {
		return kerr.ErrorForCode(answer.Members[0].ErrorCode)
	}
	return kerr.ErrorForCode(answer.ErrorCode)
}

// leaveStreams sends the last heartbeat of a member for it: streams groups have no other way.
func (r *reset) leaveStreams(ctx context.Context, coordinator kmsg.Requestor, member string) error {
	request := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	request.Group, request.MemberID, request.MemberEpoch = r.id, member, -1
	answer, err := request.RequestWith(ctx, coordinator)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(answer.ErrorCode)
}
