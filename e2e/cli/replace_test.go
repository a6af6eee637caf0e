package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// `troupe cluster replace --yes` prompts only if its plan lists a loss, so the plan must include
// acknowledged changes that have not reached the queried node yet.
func TestReplacementPlanOnLaggingNodeListsNewTopic(t *testing.T) {
	c := inprocess.Start(t, troupetest.Nodes(3))
	var leader int
	polltest.Until(t, "the metadata has a leader", func() bool {
		leader = int(hooks.Node(c.Broker(1)).MetaLeader())
		return leader > 0
	})
	lagging := leader%3 + 1
	c.DelayPeerTraffic(leader, lagging, 200*time.Millisecond)

	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "single", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(leader)}}},
	}}
	created, err := create.RequestWith(polltest.Context(t), c.Client().Broker(leader))
	if err != nil {
		t.Fatalf("create the topic: %v", err)
	}
	if code := created.Topics[0].ErrorCode; code != 0 {
		t.Fatalf("create the topic: got error code %d, want 0", code)
	}

	plan, err := hooks.Node(c.Broker(lagging)).PlanReplacement(metadata.NodeID(leader))
	if err != nil {
		t.Fatalf("plan the replacement of node %d on node %d: %v", leader, lagging, err)
	}

	const want = "single-0: its only replica is on this node"
	if got := strings.Join(plan.Consequences, "; "); !strings.Contains(got, want) {
		t.Errorf("got consequences %q, want %q", got, want)
	}
}
