package handler

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// concurrentTopicNames returns maxRequestConcurrency distinct topic names.
func concurrentTopicNames(kind string) (names []string) {
	for i := range maxRequestConcurrency {
		names = append(names, fmt.Sprint(kind, i))
	}
	return names
}

// setupCreatePartitions creates single-partition topics and returns a request that adds more
// partitions to each.
func setupCreatePartitions(t *testing.T, c *limitedCluster, more int32) *kmsg.CreatePartitionsRequest {
	t.Helper()
	r := kmsg.NewPtrCreatePartitionsRequest()
	r.Version, r.TimeoutMillis = 3, hangTimeoutMillis
	for i, name := range concurrentTopicNames("grows") {
		c.mustSubmit(t, metadata.Command{
			CreateTopic: &metadata.CreateTopic{
				Name:      name,
				ID:        metadata.TopicID{2, byte(i)},
				Placement: singleNodePlacement(1, metadata.NodeID(i%3+1)),
			},
		})
		r.Topics = append(r.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: 1 + more})
	}
	return r
}

// If every topic in a request needs all remaining replica capacity, only one succeeds.
func TestReplicaCapacityReservedOncePerRequest(t *testing.T) {
	const limit = 40
	c := &limitedCluster{newFakeCluster(t, 3), limit}
	grow := setupCreatePartitions(t, c, 1)
	capacity := int32(3*limit - 3 - len(grow.Topics)) // Topic t has 3 replicas, and the others have 1.
	for i := range grow.Topics {
		grow.Topics[i].Count = 1 + capacity
	}
	grow.ValidateOnly = true
	accepted := map[string]int{}
	for _, topic := range callHandler[*kmsg.CreatePartitionsResponse](t, c, createPartitions, grow).Topics {
		if topic.ErrorCode == 0 {
			accepted["partitions"]++
		}
	}
	for _, topic := range callHandler[*kmsg.CreateTopicsResponse](t, c, createTopics,
		createTopicsRequest(concurrentTopicNames("new"), capacity, 1)).Topics {
		if topic.ErrorCode == 0 {
			accepted["topics"]++
		}
	}
	if accepted["partitions"] != 1 || accepted["topics"] != 1 {
		t.Errorf("got accepted counts %v, want 1 per request", accepted)
	}
}

// Concurrent placement is as balanced as sequential placement.
func TestConcurrentCreationBalancesLeaders(t *testing.T) {
	c := &batchingCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}, full: make(chan struct{})}
	assertBalanced := func(step string) {
		t.Helper()
		leaders := map[metadata.NodeID]int{}
		for _, topic := range c.Image().Topics {
			for _, p := range topic.Partitions {
				leaders[p.Replicas[0].Node]++
			}
		}
		if a, b, c := leaders[1], leaders[2], leaders[3]; max(a, b, c)-min(a, b, c) > 1 ||
			a+b+c <= 4*maxRequestConcurrency {
			t.Errorf("after adding %s: unbalanced leader counts %v", step, leaders)
		}
	}
	// Once a topic has a partition on every node, only the totals determine the node of its next partition.
	grow := setupCreatePartitions(t, c.limitedCluster, 2)
	callHandler[*kmsg.CreatePartitionsResponse](t, c.limitedCluster, createPartitions, grow)
	for i := range grow.Topics {
		grow.Topics[i].Count++
	}
	callHandler[*kmsg.CreatePartitionsResponse](t, c, createPartitions, grow)
	assertBalanced("partitions for each topic")
	r := createTopicsRequest(concurrentTopicNames("new"), 1, 1)
	r.ValidateOnly, r.TimeoutMillis = false, hangTimeoutMillis
	callHandler[*kmsg.CreateTopicsResponse](t, c, createTopics, r)
	assertBalanced("new topics")
}

// A topic that exceeds the partition limit does not affect other topics in the request.
func TestRejectedTopicDoesNotConsumeBudget(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 100_000}
	c.mustSubmit(t, metadata.Command{
		CreateTopic: &metadata.CreateTopic{Name: "u", ID: metadata.TopicID{2}, Placement: singleNodePlacement(1, 1)},
	})
	r := kmsg.NewPtrCreatePartitionsRequest()
	r.TimeoutMillis, r.ValidateOnly = hangTimeoutMillis, true
	r.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 20_001}, {Topic: "u", Count: 2}}
	for range 50 {
		slices.Reverse(r.Topics) // The processing order is nondeterministic.
		for _, got := range callHandler[*kmsg.CreatePartitionsResponse](t, c, createPartitions, r).Topics {
			if rejected := got.ErrorCode == kerr.PolicyViolation.Code; rejected != (got.Topic == "t") {
				t.Fatalf("CreatePartitions for %s: unexpected result %v",
					got.Topic, responseError(got.ErrorCode, got.ErrorMessage))
			}
		}
	}
}
