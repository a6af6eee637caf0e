package messaging

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// streamsMember simulates a Kafka Streams member that accepts every assignment.
type streamsMember struct {
	group                string // application ID
	id                   string
	epoch                int32
	coordinator          int            // node that accepted the last heartbeat
	activeTasks          []kmsg.TaskIDs // nil until the first assignment
	descriptionRequested bool           // the coordinator requested the topology description
}

// heartbeat locates the coordinator, sends a heartbeat and reports whether it succeeded.
func (m *streamsMember) heartbeat(t *testing.T, client *kgo.Client) bool {
	t.Helper()
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch = m.group, m.id, m.epoch
	r.ActiveTasks, r.StandbyTasks, r.WarmupTasks =
		append([]kmsg.TaskIDs{}, m.activeTasks...), []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if m.epoch == 0 {
		words, changelog := m.group+"-words-repartition", m.group+"-count-changelog"
		r.ActiveTasks = []kmsg.TaskIDs{}
		r.RebalanceTimeoutMillis, r.ProcessID = 10_000, &m.id
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{workTopic}, RepartitionSinkTopics: []string{words}},
				{SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: words}},
					StateChangelogTopics: []kmsg.TopicInfo{
						{Topic: changelog, Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}},
					}},
			},
		}
	}
	coordinator := kadm.NewClient(client).FindGroupCoordinators(context.Background(), r.Group)[r.Group]
	if coordinator.Err != nil {
		return false
	}
	resp, err := client.Broker(int(coordinator.NodeID)).Request(context.Background(), r)
	if err != nil {
		return false
	}
	got := resp.(*kmsg.StreamsGroupHeartbeatResponse)
	switch kerr.ErrorForCode(got.ErrorCode) {
	case nil:
	case kerr.UnknownMemberID, kerr.FencedMemberEpoch:
		m.epoch, m.activeTasks = 0, nil
		return false
	default:
		return false
	}
	m.coordinator = int(coordinator.NodeID)
	m.descriptionRequested = m.descriptionRequested || got.TopologyDescriptionRequired
	if m.epoch = got.MemberEpoch; got.ActiveTasks != nil {
		m.activeTasks = got.ActiveTasks
	}
	return true
}

// sendToCoordinator sends r to the member's last coordinator. It does not use FindCoordinator,
// because other nodes may not know the new coordinator yet after a failover.
func (m *streamsMember) sendToCoordinator(t *testing.T, client *kgo.Client, r kmsg.Request) kmsg.Response {
	t.Helper()
	resp, err := client.Broker(m.coordinator).RetriableRequest(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

func (m *streamsMember) taskCount() (n int) {
	for _, t := range m.activeTasks {
		n += len(t.Partitions)
	}
	return n
}

// A streams group distributes its tasks, creates its internal topics and retains its state across
// coordinator failover.
func TestStreamsProtocol(t *testing.T) {
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic(workTopic, workPartitions),
		troupetest.Setting("group.streams.assignment.interval.ms", "0"))
	client := c.Client()
	one, two := &streamsMember{group: "counting", id: "one"}, &streamsMember{group: "counting", id: "two"}
	polltest.Until(t, "the first member has all tasks", func() bool {
		return one.heartbeat(t, client) && one.taskCount() == 2*workPartitions
	})
	shared := func() bool {
		return one.heartbeat(t, client) && two.heartbeat(t, client) && one.taskCount() == workPartitions &&
			two.taskCount() == workPartitions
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
	update.Group, update.MemberID = one.group, one.id
	update.TopologyDescription.Subtopologies = []kmsg.TopologyDescriptionSubtopology{
		{
			SubtopologyID: "0",
			Nodes: []kmsg.TopologyDescriptionNode{
				{Name: "lines", NodeType: 1, SourceTopics: []string{workTopic}},
			},
		},
	}
	if r := one.sendToCoordinator(t, client,
		update).(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse); !one.descriptionRequested || r.ErrorCode != 0 {
		t.Errorf("topology description: requested=%t, response %+v, want a request and no error",
			one.descriptionRequested, r)
	}
	killed := one.coordinator
	c.Kill(killed)
	epoch := one.epoch
	polltest.Until(t, "the new coordinator serves both members", shared)
	if one.epoch != epoch {
		t.Errorf("the epoch was %d, and is %d after the coordinator was killed", epoch, one.epoch)
	}
	describe := kmsg.NewPtrStreamsGroupDescribeRequest()
	describe.Groups, describe.IncludeTopologyDescription = []string{one.group}, true
	g := one.sendToCoordinator(t, client, describe).(*kmsg.StreamsGroupDescribeResponse).Groups[0]
	if d := g.TopologyDescription; g.TopologyDescriptionStatus != 3 || d == nil ||
		d.Subtopologies[0].Nodes[0].Name != "lines" {
		t.Errorf("got group %+v after failover, want the stored topology description", g)
	}
	c.Restart(killed)
}
