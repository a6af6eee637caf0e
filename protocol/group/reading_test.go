package group

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/consumer"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/share"
	"github.com/troupe-mq/troupe/protocol/group/streams"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// mostNamed is how many topics a member may name.
const mostNamed = 10_000

// manyNames are as many as one member may give, which no other member gives.
func manyNames(member int) []string {
	all := make([]string, mostNamed)
	for i := range all {
		all[i] = fmt.Sprint("t", member, "-", i)
	}
	return all
}

// joinsWith has a new member join a group, by its names or else by a regular expression.
func joinsWith(core *Coordinator, shares bool, nth int, names []string, regex *string) (code int16) {
	found := manyNames(0)
	ctx := member.RequestContext{
		Version: 1, SessionTimeoutMS: 1000, HeartbeatIntervalMS: 100,
		Topics: func(string) ([16]byte, int) { return [16]byte{}, 0 }, AuthorizedTopics: func() []string { return found },
	}
	if shares {
		r := kmsg.NewPtrShareGroupHeartbeatRequest()
		r.GroupID, r.MemberID, r.SubscribedTopicNames = "g", fmt.Sprint("m", nth), names
		core.Share.Heartbeat(1, member.Client{}, r, ctx, func(r kmsg.Response) { code = r.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode })
	} else {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Group, r.MemberID, r.Version, r.RebalanceTimeoutMillis = "g", fmt.Sprint("m", nth), 1, 1
		r.Topics, r.SubscribedTopicNames, r.SubscribedTopicRegex = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, names, regex
		core.Consumer.Heartbeat(1, member.Client{}, r, ctx, func(r kmsg.Response) { code = r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode })
	}
	core.Committed(1, len(core.TakeWrites()))
	return code
}

// One member's change has all that a group reads gone through, on the turn of a coordinator that
// others wait for. So that is bounded; members with one regular expression are gone through as one.
func TestWhatAGroupReadsIsBounded(t *testing.T) {
	const fit = 20 // whose members name 200,000 topics
	config := Config{Share: share.Config{MaxSize: 100}, Consumer: consumer.Config{MaxSize: 100, Assignors: []string{"uniform"}}}
	for _, shares := range []bool{false, true} {
		core := New(config, nil)
		for i := range fit {
			if code := joinsWith(core, shares, i, manyNames(i), nil); code != 0 {
				t.Fatalf("shares: %v: member %d is told %v", shares, i, kerr.ErrorForCode(code))
			}
		}
		if code := joinsWith(core, shares, fit, []string{"one"}, nil); code != kerr.GroupMaxSizeReached.Code {
			t.Errorf("shares: %v: one too many is told %v", shares, kerr.ErrorForCode(code))
		}
		if code := joinsWith(core, shares, 0, []string{"one"}, nil); code != 0 {
			t.Errorf("shares: %v: who reads less is told %v", shares, kerr.ErrorForCode(code))
		}
		if code := joinsWith(core, shares, fit, []string{"one"}, nil); code != 0 {
			t.Errorf("shares: %v: who comes then is told %v", shares, kerr.ErrorForCode(code))
		}
	}
	core, regex, other := New(config, nil), "t.*", "t0.*"
	for i := range 2 * fit {
		if code := joinsWith(core, false, i, nil, &regex); code != 0 {
			t.Fatalf("member %d with a regular expression is told %v", i, kerr.ErrorForCode(code))
		}
	}
	for i := range fit - 1 {
		joinsWith(core, false, 2*fit+i, manyNames(i), nil)
	}
	if code := joinsWith(core, false, 99, nil, &other); code != kerr.GroupMaxSizeReached.Code {
		t.Errorf("one more regular expression is told %v", kerr.ErrorForCode(code))
	}
	if _, err := core.Audit(); err != nil {
		t.Errorf("after a regular expression was refused: %v", err)
	}
}

// Who may read one topic of ten thousand partitions takes no more memory by it than there is for
// all groups, whichever kind of group it makes.
func TestWhatMembersAreGivenHasToFit(t *testing.T) {
	config := Config{
		Share: share.Config{MaxSize: 100}, Consumer: consumer.Config{MaxSize: 100, Assignors: []string{"uniform"}}, Streams: streams.Config{MaxSize: 100},
	}
	ctx := member.RequestContext{Version: 1, SessionTimeoutMS: 1000, HeartbeatIntervalMS: 100, Topics: func(string) ([16]byte, int) { return [16]byte{1}, 10_000 }}
	for name, join := range map[string]func(*Coordinator, string, func(code int16)){
		"consumer": func(core *Coordinator, id string, told func(int16)) {
			r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			r.Group, r.MemberID, r.Version, r.RebalanceTimeoutMillis = id, "m", 1, 1
			r.Topics, r.SubscribedTopicNames = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, []string{"t"}
			core.Consumer.Heartbeat(1, member.Client{}, r, ctx, func(r kmsg.Response) { told(r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode) })
		},
		"share": func(core *Coordinator, id string, told func(int16)) {
			r := kmsg.NewPtrShareGroupHeartbeatRequest()
			r.GroupID, r.MemberID, r.SubscribedTopicNames = id, "m", []string{"t"}
			core.Share.Heartbeat(1, member.Client{}, r, ctx, func(r kmsg.Response) { told(r.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode) })
		},
		"streams": func(core *Coordinator, id string, told func(int16)) {
			r, process := kmsg.NewPtrStreamsGroupHeartbeatRequest(), "p"
			r.Group, r.MemberID, r.RebalanceTimeoutMillis, r.ProcessID = id, "m", 1, &process
			r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
			r.Topology = &topology.Topology{Subtopologies: []topology.Subtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}}}
			core.Streams.Heartbeat(1, member.Client{}, r, streams.HeartbeatContext{RequestContext: ctx}, func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { told(r.ErrorCode) })
		},
	} {
		left := &purse{left: 4 << 20}
		config.Offsets.Budget = left
		core := New(config, nil)
		refused := 0
		for i := range 100 {
			join(core, fmt.Sprint("g", i), func(code int16) {
				if code == kerr.CoordinatorNotAvailable.Code {
					refused++
				} else if code != 0 {
					t.Errorf("%s: told %v", name, kerr.ErrorForCode(code))
				}
			})
			core.Committed(1, len(core.TakeWrites()))
		}
		if refused == 0 || refused > 98 || left.left < 0 {
			t.Errorf("%s: %d of 100 are refused, %d bytes are left", name, refused, left.left)
		}
	}
}
