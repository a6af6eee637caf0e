package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// Only ACL changes for the member's principal trigger regex resolution. Automation can change ACLs
// frequently, and resolution is expensive.
func TestRegexNotRefreshedByUnrelatedACLs(t *testing.T) {
	s := newScript()
	s.partitionCounts["t"], s.aclVersion = 1, member.ACLVersion{All: 1, Own: 1}
	s.joinWithRegex("a", "t.*")
	s.flushWrites()
	heartbeat := func() (lookups int) {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", "a", 1
		s.topicLookups = 0
		s.coordinator.Consumer.Heartbeat(s.now, member.Client{}, r, s.requestContext(), func(r kmsg.Response) {
			if out := r.(*kmsg.ConsumerGroupHeartbeatResponse); out.ErrorCode != 0 {
				t.Errorf("heartbeat failed: %+v", out)
			}
		})
		s.flushWrites()
		return s.topicLookups
	}
	s.aclVersion.All++
	if n := heartbeat(); n > 0 {
		t.Errorf("got %d topic lookups after an unrelated ACL change, want 0", n)
	}
	s.aclVersion = member.ACLVersion{All: s.aclVersion.All + 1, Own: 2}
	if n := heartbeat(); n == 0 {
		t.Error("regex was not refreshed after the member's ACLs changed")
	}
}

// The coordinator must not repeat a resolution done by its caller.
func TestRegexUsesPrecomputedResult(t *testing.T) {
	s, regex := newScript(), "t.*"
	s.partitionCounts["t"] = 1
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.RebalanceTimeoutMillis = 1, "g", "a", 1000
	r.SubscribedTopicRegex, r.Topics = &regex, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	ctx := s.requestContext()
	ctx.AuthorizedTopics = func() []string {
		t.Error("unexpected scan of all topics")
		return nil
	}
	if got := s.coordinator.Consumer.RegexToResolve(s.now, r, ctx); got != regex {
		t.Errorf("RegexToResolve = %q, want the subscribed regex", got)
	}
	ctx.RegexResult = &member.RegexResult{
		Regex:      regex,
		Version:    ctx.Version,
		ACLVersion: ctx.ACLVersion,
		Topics:     []string{"t"},
	}
	if got := s.coordinator.Consumer.RegexToResolve(s.now, r, ctx); got != "" {
		t.Errorf("RegexToResolve = %q despite a precomputed result", got)
	}
	s.coordinator.Consumer.Heartbeat(s.now, member.Client{}, r, ctx, func(r kmsg.Response) {
		if out := r.(*kmsg.ConsumerGroupHeartbeatResponse); out.ErrorCode != 0 || len(out.Assignment.Topics) != 1 {
			t.Errorf("got response %+v, want one assigned topic", out)
		}
	})
	s.flushWrites()
	if ctx.RegexResult = nil; s.coordinator.Consumer.RegexToResolve(s.now, r, ctx) != "" {
		t.Error("RegexToResolve requested an already resolved regex")
	}
}

// Invalid heartbeats are cheap to send and must not trigger regex resolution.
func TestRegexNotResolvedForRejectedHeartbeat(t *testing.T) {
	s := newScript()
	s.partitionCounts["t"] = 1
	s.joinWithRegex("a", "t.*")
	s.flushWrites()
	for _, test := range []struct {
		group, member, regex string
		epoch                int32
		wantResolve          bool
	}{
		{"g", "b", "u.*", 0, true},
		{"g", "a", "u.*", 1, true},
		{"new", "a", "u.*", 0, true},
		{"g", "b", "u.*", 7, false},
		{"g", "a", "u.*", 7, false},
		{"g", "a", "u.*", -1, false},
		{"new", "a", "u.*", 7, false},
		{"g", "b", "(", 0, false},
		{"", "b", "u.*", 0, false},
	} {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis =
			1, test.group, test.member, test.epoch, 1000
		r.SubscribedTopicRegex, r.Topics = &test.regex, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if got := s.coordinator.Consumer.RegexToResolve(s.now, r, s.requestContext()); (got != "") != test.wantResolve {
			t.Errorf("%+v: RegexToResolve = %q", test, got)
		}
	}
}
