package group

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/consumer"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// maxSubscribedTopics mirrors the per-member subscription limit.
const maxSubscribedTopics = 10_000

// uniqueTopicNames returns a maximum-size subscription that is unique to member.
func uniqueTopicNames(member int) []string {
	all := make([]string, maxSubscribedTopics)
	for i := range all {
		all[i] = fmt.Sprint("t", member, "-", i)
	}
	return all
}

// joinWithSubscription joins a consumer or share group with topic names or a regex and returns the
// error code.
func joinWithSubscription(
	coordinator *Coordinator, shareGroup bool, index int, names []string, regex *string,
) (code int16) {
	found := uniqueTopicNames(0)
	ctx := member.RequestContext{
		Version:             1,
		SessionTimeoutMS:    1000,
		HeartbeatIntervalMS: 100,
		Topics:              func(string) ([16]byte, int) { return [16]byte{}, 0 },
		AuthorizedTopics:    func() []string { return found },
	}
	if shareGroup {
		r := kmsg.NewPtrShareGroupHeartbeatRequest()
		r.GroupID, r.MemberID, r.SubscribedTopicNames = "g", fmt.Sprint("m", index), names
		coordinator.Share.Heartbeat(1, member.Client{}, r, ctx, func(r kmsg.Response) {
			code = r.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode
		})
	} else {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Group, r.MemberID, r.Version, r.RebalanceTimeoutMillis = "g", fmt.Sprint("m", index), 1, 1
		r.Topics, r.SubscribedTopicNames, r.SubscribedTopicRegex =
			[]kmsg.ConsumerGroupHeartbeatRequestTopic{}, names, regex
		coordinator.Consumer.Heartbeat(1, member.Client{}, r, ctx, func(r kmsg.Response) {
			code = r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode
		})
	}
	coordinator.Committed(1, len(coordinator.TakeWrites()))
	return code
}

// Total subscriptions are limited because each change scans them while blocking the coordinator. A
// shared regex counts once.
func TestGroupSubscriptionLimit(t *testing.T) {
	longtest.Require(t)
	const fit = 20 // 200,000 subscriptions in total
	config := Config{
		Share:    share.Config{MaxSize: 100},
		Consumer: consumer.Config{MaxSize: 100, Assignors: []string{"uniform"}},
	}
	for _, shareGroup := range []bool{false, true} {
		coordinator := New(config, nil)
		for i := range fit {
			if code := joinWithSubscription(coordinator, shareGroup, i, uniqueTopicNames(i), nil); code != 0 {
				t.Fatalf("share=%v: member %d failed to join: %v", shareGroup, i, kerr.ErrorForCode(code))
			}
		}
		if code := joinWithSubscription(coordinator, shareGroup, fit, []string{"one"},
			nil); code != kerr.GroupMaxSizeReached.Code {
			t.Errorf("share=%v: join over the limit: got %v, want GROUP_MAX_SIZE_REACHED",
				shareGroup, kerr.ErrorForCode(code))
		}
		if code := joinWithSubscription(coordinator, shareGroup, 0, []string{"one"}, nil); code != 0 {
			t.Errorf("share=%v: reducing a subscription failed: %v", shareGroup, kerr.ErrorForCode(code))
		}
		if code := joinWithSubscription(coordinator, shareGroup, fit, []string{"one"}, nil); code != 0 {
			t.Errorf("share=%v: join after the reduction failed: %v", shareGroup, kerr.ErrorForCode(code))
		}
	}
	coordinator, regex, other := New(config, nil), "t.*", "t0.*"
	for i := range 2 * fit {
		if code := joinWithSubscription(coordinator, false, i, nil, &regex); code != 0 {
			t.Fatalf("member %d failed to join with a regex: %v", i, kerr.ErrorForCode(code))
		}
	}
	for i := range fit - 1 {
		joinWithSubscription(coordinator, false, 2*fit+i, uniqueTopicNames(i), nil)
	}
	if code := joinWithSubscription(coordinator, false, 99, nil, &other); code != kerr.GroupMaxSizeReached.Code {
		t.Errorf("regex over the limit: got %v, want GROUP_MAX_SIZE_REACHED", kerr.ErrorForCode(code))
	}
	if _, err := coordinator.Audit(); err != nil {
		t.Errorf("Audit after a rejected regex: %v", err)
	}
}

// Creating many groups on a 10,000-partition topic must not exceed the memory budget, for any group
// type.
func TestMemoryBudgetLimitsServerAssignments(t *testing.T) {
	config := Config{
		Share:    share.Config{MaxSize: 100},
		Consumer: consumer.Config{MaxSize: 100, Assignors: []string{"uniform"}},
		Streams:  streams.Config{MaxSize: 100},
	}
	ctx := member.RequestContext{
		Version:             1,
		SessionTimeoutMS:    1000,
		HeartbeatIntervalMS: 100,
		Topics:              func(string) ([16]byte, int) { return [16]byte{1}, 10_000 },
	}
	for name, join := range map[string]func(*Coordinator, string, func(code int16)){
		"consumer": func(coordinator *Coordinator, id string, respond func(int16)) {
			r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			r.Group, r.MemberID, r.Version, r.RebalanceTimeoutMillis = id, "m", 1, 1
			r.Topics, r.SubscribedTopicNames = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, []string{"t"}
			coordinator.Consumer.Heartbeat(1, member.Client{}, r, ctx, func(r kmsg.Response) {
				respond(r.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode)
			})
		},
		"share": func(coordinator *Coordinator, id string, respond func(int16)) {
			r := kmsg.NewPtrShareGroupHeartbeatRequest()
			r.GroupID, r.MemberID, r.SubscribedTopicNames = id, "m", []string{"t"}
			coordinator.Share.Heartbeat(1, member.Client{}, r, ctx, func(r kmsg.Response) {
				respond(r.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode)
			})
		},
		"streams": func(coordinator *Coordinator, id string, respond func(int16)) {
			r, process := kmsg.NewPtrStreamsGroupHeartbeatRequest(), "p"
			r.Group, r.MemberID, r.RebalanceTimeoutMillis, r.ProcessID = id, "m", 1, &process
			r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
			r.Topology = &topology.Topology{
				Subtopologies: []topology.Subtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}},
			}
			coordinator.Streams.Heartbeat(1, member.Client{}, r, streams.HeartbeatContext{RequestContext: ctx},
				func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) { respond(r.ErrorCode) })
		},
	} {
		budget := &fakeBudget{available: 4 << 20}
		config.Offsets.Budget = budget
		coordinator := New(config, nil)
		rejected := 0
		for i := range 100 {
			join(coordinator, fmt.Sprint("g", i), func(code int16) {
				if code == kerr.CoordinatorNotAvailable.Code {
					rejected++
				} else if code != 0 {
					t.Errorf("%s: unexpected error: %v", name, kerr.ErrorForCode(code))
				}
			})
			coordinator.Committed(1, len(coordinator.TakeWrites()))
		}
		if rejected == 0 || rejected > 98 || budget.available < 0 {
			t.Errorf("%s: %d of 100 groups rejected with %d bytes available, want 1 to 98 within the budget",
				name, rejected, budget.available)
		}
	}
}
