package group

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
)

// joinWithSizeFuncs maps group types to functions that rejoin with about scale × 2 KiB of member
// metadata.
var joinWithSizeFuncs = map[string]func(s *script, scale int){
	"classic": func(s *script, scale int) {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Version, r.Group, r.SessionTimeoutMillis, r.ProtocolType = 3, "g", 60_000, "consumer"
		for _, m := range s.coordinator.Classic.Describe("g", 5).Members {
			r.MemberID = m.MemberID
		}
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, scale<<11)}}
		s.coordinator.Classic.Join(s.now, member.Client{}, r, func(kmsg.Response) {})
	},
	"consumer": func(s *script, scale int) {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.RebalanceTimeoutMillis = 1, "g", "a", 1000
		r.SubscribedTopicNames, r.Topics = []string{"none"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for i := range 10 * scale {
			r.SubscribedTopicNames = append(r.SubscribedTopicNames, strings.Repeat("n", 100+i))
		}
		ctx := s.requestContext()
		ctx.Topics = func(string) ([16]byte, int) { return [16]byte{}, 0 }
		s.coordinator.Consumer.Heartbeat(s.now, member.Client{}, r, ctx, func(kmsg.Response) {})
	},
	"streams": func(s *script, scale int) {
		r := newStreamsJoinRequest("a")
		for range 4 * scale {
			word := strings.Repeat("w", 255)
			r.ClientTags = append(r.ClientTags, kmsg.StreamsGroupHeartbeatRequestClientTag{Key: word, Value: word})
		}
		s.coordinator.Streams.Heartbeat(s.now, member.Client{},
			r, streams.HeartbeatContext{RequestContext: s.requestContext()},
			func(*kmsg.StreamsGroupHeartbeatResponse, []kmsg.TopicInfo) {})
	},
}

// An existing member may grow slightly when the budget is exhausted, but the allowance is not
// cumulative.
func TestMemberGrowthBoundedWhenBudgetExhausted(t *testing.T) {
	for kind, join := range joinWithSizeFuncs {
		s := newScript()
		b := &fakeBudget{available: 1 << 20}
		s.config.Offsets.Budget = b
		s.coordinator = New(s.config, s.newID)
		join(s, 0)
		s.flushWrites()
		b.available = 0
		for scale := range 12 {
			join(s, scale)
			s.flushWrites()
		}
		if b.available == 0 || b.available < -2*member.GuaranteedMemberBytes {
			t.Errorf("%s: member exceeded the budget by %d bytes, want a small positive amount", kind, -b.available)
		}
	}
}

// A short regular expression can compile to a megabyte. Compilation must be cheap and its result
// must not be retained.
func TestRegexMemoryUsageBounded(t *testing.T) {
	const members = 50
	s := newScript()
	s.config.Consumer.MaxSize = members
	s.coordinator = New(s.config, s.newID)
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range members {
		s.joinWithRegex(fmt.Sprint("m", i), fmt.Sprintf(`%d\pL{480}`, i))
		s.flushWrites()
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	if d := s.coordinator.Consumer.Describe("g", topicNameFromID); len(d.Members) != members {
		t.Fatalf("got %d members, want 50", len(d.Members))
	}
	if allocated := (after.TotalAlloc - before.TotalAlloc) / members; allocated > 1<<20 {
		t.Errorf("%d bytes are allocated for each member", allocated)
	}
	if retained := int64(after.HeapAlloc-before.HeapAlloc) / members; retained > 20<<10 {
		t.Errorf("retained %d bytes per member, but charged %d", retained, s.memoryUsed()/members)
	}
}

// joinWithRegex joins a consumer group member with a regex subscription.
func (s *script) joinWithRegex(id, regex string) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.RebalanceTimeoutMillis = 1, "g", id, 1000
	r.SubscribedTopicRegex, r.Topics = &regex, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	s.coordinator.Consumer.Heartbeat(s.now, member.Client{}, r, s.requestContext(), func(kmsg.Response) {})
}
