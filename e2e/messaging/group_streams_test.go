package messaging

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func newStreamsMember(group, id string) *load.StreamsMember {
	return &load.StreamsMember{Group: group, ID: id, Topic: workTopic}
}

// sendToCoordinator sends r to the member's last coordinator. It does not use FindCoordinator,
// because other nodes may not know the new coordinator yet after a failover.
func sendToCoordinator(t *testing.T, client *kgo.Client, m *load.StreamsMember, r kmsg.Request) kmsg.Response {
	t.Helper()
	resp, err := client.Broker(m.Coordinator).RetriableRequest(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// A streams group distributes its tasks, creates its internal topics and retains its state across
// coordinator failover.
func TestStreamsProtocol(t *testing.T) {
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic(workTopic, workPartitions),
		troupetest.Setting("group.streams.assignment.interval.ms", "0"))
	client := c.Client()
	one, two := newStreamsMember("counting", "one"), newStreamsMember("counting", "two")
	polltest.Until(t, "the first member has all tasks", func() bool {
		return one.Heartbeat(t.Context(), client) == nil && one.TaskCount() == 2*workPartitions
	})
	shared := func() bool {
		return one.Heartbeat(t.Context(), client) == nil && two.Heartbeat(t.Context(), client) == nil &&
			one.TaskCount() == workPartitions && two.TaskCount() == workPartitions
	}
	polltest.Until(t, "two members share the tasks", shared)

	c.AwaitCaughtUp() // Any node can list the topics that the coordinator created.
	all, err := kadm.NewClient(client).ListTopics(context.Background(),
		"counting-words-repartition", "counting-count-changelog")
	if err != nil || len(all["counting-words-repartition"].Partitions) != workPartitions ||
		len(all["counting-count-changelog"].Partitions) != workPartitions {
		t.Fatalf("unexpected application topics %+v (error: %v)", all, err)
	}
	update := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateRequest()
	update.Group, update.MemberID = one.Group, one.ID
	update.TopologyDescription.Subtopologies = []kmsg.TopologyDescriptionSubtopology{
		{
			SubtopologyID: "0",
			Nodes: []kmsg.TopologyDescriptionNode{
				{Name: "lines", NodeType: 1, SourceTopics: []string{workTopic}},
			},
		},
	}
	if r := sendToCoordinator(t, client, one,
		update).(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse); !one.DescriptionRequested || r.ErrorCode != 0 {
		t.Errorf("topology description: requested=%t, response %+v, want a request and no error",
			one.DescriptionRequested, r)
	}
	killed := one.Coordinator
	c.Kill(killed)
	epoch := one.Epoch
	polltest.Until(t, "the new coordinator serves both members", shared)
	if one.Epoch != epoch {
		t.Errorf("the epoch was %d, and is %d after the coordinator was killed", epoch, one.Epoch)
	}
	describe := kmsg.NewPtrStreamsGroupDescribeRequest()
	describe.Groups, describe.IncludeTopologyDescription = []string{one.Group}, true
	g := sendToCoordinator(t, client, one, describe).(*kmsg.StreamsGroupDescribeResponse).Groups[0]
	if d := g.TopologyDescription; g.TopologyDescriptionStatus != 3 || d == nil ||
		d.Subtopologies[0].Nodes[0].Name != "lines" {
		t.Errorf("got group %+v after failover, want the stored topology description", g)
	}
	c.Restart(killed)
}
