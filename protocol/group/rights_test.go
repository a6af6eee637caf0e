package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Topics are looked for again when a member may know of others, and not whenever anybody may: ACLs
// change all the time where tools make them, and to look takes long.
func TestRightsOfOthersAreNoReasonToLook(t *testing.T) {
	s := newScript()
	s.sizes["t"], s.rights = 1, member.ACLVersion{All: 1, Own: 1}
	s.joinWithRegex("a", "t.*")
	s.settle()
	heartbeat := func() (looked int) {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.MemberEpoch = 1, "g", "a", 1
		s.looked = 0
		s.core.Consumer.Heartbeat(s.now, member.Client{}, r, s.surroundings(), func(r kmsg.Response) {
			if out := r.(*kmsg.ConsumerGroupHeartbeatResponse); out.ErrorCode != 0 {
				t.Errorf("the heartbeat is answered by %+v", out)
			}
		})
		s.settle()
		return s.looked
	}
	s.rights.All++
	if n := heartbeat(); n > 0 {
		t.Errorf("others may do something else, and topics are looked for %d times", n)
	}
	s.rights = member.ACLVersion{All: s.rights.All + 1, Own: 2}
	if n := heartbeat(); n == 0 {
		t.Error("the member may know of other topics, and none are looked for")
	}
}

// What was looked for elsewhere is not looked for again.
func TestWhatIsSoughtIsFoundOnce(t *testing.T) {
	s, regex := newScript(), "t.*"
	s.sizes["t"] = 1
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.RebalanceTimeoutMillis = 1, "g", "a", 1000
	r.SubscribedTopicRegex, r.Topics = &regex, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	ctx := s.surroundings()
	ctx.AuthorizedTopics = func() []string { t.Error("all topics are gone through"); return nil }
	if seeks := s.core.Consumer.RegexToResolve(s.now, r, ctx); seeks != regex {
		t.Errorf("it seeks %q", seeks)
	}
	ctx.RegexResult = &member.RegexResult{Regex: regex, Version: ctx.Version, ACLVersion: ctx.ACLVersion, Topics: []string{"t"}}
	if seeks := s.core.Consumer.RegexToResolve(s.now, r, ctx); seeks != "" {
		t.Errorf("it seeks %q again", seeks)
	}
	s.core.Consumer.Heartbeat(s.now, member.Client{}, r, ctx, func(r kmsg.Response) {
		if out := r.(*kmsg.ConsumerGroupHeartbeatResponse); out.ErrorCode != 0 || len(out.Assignment.Topics) != 1 {
			t.Errorf("the heartbeat is answered by %+v", out)
		}
	})
	s.settle()
	if ctx.RegexResult = nil; s.core.Consumer.RegexToResolve(s.now, r, ctx) != "" {
		t.Error("it seeks what the group knows")
	}
}

// Whoever is refused has no topics looked for: anybody can send thousands of such heartbeats.
func TestNothingIsSoughtForWhoIsRefused(t *testing.T) {
	s := newScript()
	s.sizes["t"] = 1
	s.joinWithRegex("a", "t.*")
	s.settle()
	for _, at := range []struct {
		group, member, regex string
		epoch                int32
		seeks                bool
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
		r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, at.group, at.member, at.epoch, 1000
		r.SubscribedTopicRegex, r.Topics = &at.regex, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if seeks := s.core.Consumer.RegexToResolve(s.now, r, s.surroundings()); (seeks != "") != at.seeks {
			t.Errorf("%+v: %q is sought", at, seeks)
		}
	}
}
