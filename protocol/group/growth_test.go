package group

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/streams"
)

// growing are the kinds whose members say something of themselves, each with how its member joins
// again and says about so many times 2 KiB.
var growing = map[string]func(s *script, times int){
	"classic": func(s *script, times int) {
		r := kmsg.NewPtrJoinGroupRequest()
		r.Version, r.Group, r.SessionTimeoutMillis, r.ProtocolType = 3, "g", 60_000, "consumer"
		for _, m := range s.core.Classic.Describe("g", 5).Members {
			r.MemberID = m.MemberID
		}
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, times<<11)}}
		s.core.Classic.Join(s.now, member.Client{}, r, func(kmsg.Response) {})
	},
	"consumer": func(s *script, times int) {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.RebalanceTimeoutMillis = 1, "g", "a", 1000
		r.SubscribedTopicNames, r.Topics = []string{"none"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for i := range 10 * times {
			r.SubscribedTopicNames = append(r.SubscribedTopicNames, strings.Repeat("n", 100+i))
		}
		around := s.surroundings()
		around.Topics = func(string) ([16]byte, int) { return [16]byte{}, 0 }
		s.core.Consumer.Heartbeat(s.now, member.Client{}, r, around, func(kmsg.Response) {})
	},
	"streams": func(s *script, times int) {
		r := joinsStreams("a")
		for range 4 * times {
			word := strings.Repeat("w", 255)
			r.ClientTags = append(r.ClientTags, kmsg.StreamsGroupHeartbeatRequestClientTag{Key: word, Value: word})
		}
		s.core.Streams.Heartbeat(s.now, member.Client{}, r, streams.HeartbeatContext{RequestContext: s.surroundings()},
			func(*kmsg.StreamsGroupHeartbeatResponse, []kmsg.TopicInfo) {})
	},
}

// Who is a member goes on when no memory is left, and may say a little more. It may not do so
// again and again.
func TestALittleMoreDoesNotAddUp(t *testing.T) {
	for kind, join := range growing {
		s := newScript()
		b := &purse{left: 1 << 20}
		s.config.Offsets.Budget = b
		s.core = New(s.config, s.newID)
		join(s, 0)
		s.settle()
		b.left = 0
		for times := range 12 {
			join(s, times)
			s.settle()
		}
		if b.left == 0 || b.left < -2*member.GuaranteedMemberBytes {
			t.Errorf("%s: a member took %d bytes when none was left", kind, -b.left)
		}
	}
}

// A few bytes may stand for a program of a megabyte: what is made of
// a member's regular expression is small, and not kept.
func TestRegularExpressionsTakeLittle(t *testing.T) {
	const members = 50
	s := newScript()
	s.config.Consumer.MaxSize = members
	s.core = New(s.config, s.newID)
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range members {
		s.joinBy(fmt.Sprint("m", i), fmt.Sprintf(`%d\pL{480}`, i))
		s.settle()
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	if d := s.core.Consumer.Describe("g", named); len(d.Members) != members {
		t.Fatalf("%d members", len(d.Members))
	}
	if made := (after.TotalAlloc - before.TotalAlloc) / members; made > 1<<20 {
		t.Errorf("%d bytes are allocated for each member", made)
	}
	if kept := int64(after.HeapAlloc-before.HeapAlloc) / members; kept > 20<<10 {
		t.Errorf("%d bytes are kept of each member, which is charged %d", kept, s.taken()/members)
	}
}

// joinBy has a member join that reads what a regular expression finds.
func (s *script) joinBy(id, regex string) {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.RebalanceTimeoutMillis = 1, "g", id, 1000
	r.SubscribedTopicRegex, r.Topics = &regex, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	s.core.Consumer.Heartbeat(s.now, member.Client{}, r, s.surroundings(), func(kmsg.Response) {})
}
