package handler

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// side returns names of as many topics as are worked on side by side.
func side(kind string) (names []string) {
	for i := range maxRequestConcurrency {
		names = append(names, fmt.Sprint(kind, i))
	}
	return names
}

// growing has a cluster make topics of one partition each, and returns a request for so many more
// partitions of each.
func growing(t *testing.T, c *bounded, more int32) *kmsg.CreatePartitionsRequest {
	t.Helper()
	r := kmsg.NewPtrCreatePartitionsRequest()
	r.Version, r.TimeoutMillis = 3, 20_000
	for i, name := range side("grows") {
		c.give(t, metadata.Command{CreateTopic: &metadata.CreateTopic{Name: name, ID: metadata.TopicID{2, byte(i)}, Placement: placements(1, metadata.NodeID(i%3+1))}})
		r.Topics = append(r.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: 1 + more})
	}
	return r
}

// Topics that are planned side by side, each with all the room that the cluster has left, do not
// all get it.
func TestTheRoomOfTheClusterIsGivenOnce(t *testing.T) {
	const limit = 40
	c := &bounded{newFakeCluster(t, 3), limit}
	grow := growing(t, c, 1)
	room := int32(3*limit - countReplicas(c.Image()))
	for i := range grow.Topics {
		grow.Topics[i].Count = 1 + room
	}
	grow.ValidateOnly = true
	taken := map[string]int{}
	for _, topic := range answer[*kmsg.CreatePartitionsResponse](t, c, createPartitions, grow).Topics {
		if topic.ErrorCode == 0 {
			taken["partitions"]++
		}
	}
	for _, topic := range answer[*kmsg.CreateTopicsResponse](t, c, createTopics, creation(side("new"), room, 1)).Topics {
		if topic.ErrorCode == 0 {
			taken["topics"]++
		}
	}
	if taken["partitions"] != 1 || taken["topics"] != 1 {
		t.Errorf("so often all that is left is given: %v", taken)
	}
}

// What is planned side by side is spread over the nodes as if it were planned one after the other.
func TestPartitionsOfOneRequestAreSpread(t *testing.T) {
	c := &together{bounded: &bounded{newFakeCluster(t, 3), 1000}, full: make(chan struct{})}
	spread := func(what string) {
		t.Helper()
		leaders := map[metadata.NodeID]int{}
		for topic := range eachTopic(c.Image()) {
			for _, p := range topic.Partitions {
				leaders[p.Replicas[0].Node]++
			}
		}
		if a, b, c := leaders[1], leaders[2], leaders[3]; max(a, b, c)-min(a, b, c) > 1 || a+b+c <= 2*maxRequestConcurrency {
			t.Errorf("with %s the nodes lead %v", what, leaders)
		}
	}
	answer[*kmsg.CreatePartitionsResponse](t, c, createPartitions, growing(t, c.bounded, 1))
	spread("partitions for each topic")
	r := creation(side("new"), 1, 1)
	r.ValidateOnly, r.TimeoutMillis = false, 20_000
	answer[*kmsg.CreateTopicsResponse](t, c, createTopics, r)
	spread("new topics")
}

// A topic that wants too many partitions takes nothing from the others of its request.
func TestARefusedTopicLeavesTheRoomToOthers(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 100_000}
	c.give(t, metadata.Command{CreateTopic: &metadata.CreateTopic{Name: "u", ID: metadata.TopicID{2}, Placement: placements(1, 1)}})
	r := kmsg.NewPtrCreatePartitionsRequest()
	r.TimeoutMillis, r.ValidateOnly = 1000, true
	r.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 20_001}, {Topic: "u", Count: 2}}
	for range 50 {
		slices.Reverse(r.Topics) // who is looked at first is chance
		for _, got := range answer[*kmsg.CreatePartitionsResponse](t, c, createPartitions, r).Topics {
			if rejected := got.ErrorCode == kerr.PolicyViolation.Code; rejected != (got.Topic == "t") {
				t.Fatalf("more partitions for %s: %v", got.Topic, told(got.ErrorCode, got.ErrorMessage))
			}
		}
	}
}
