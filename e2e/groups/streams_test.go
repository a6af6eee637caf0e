package groups

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// worker is a member of a Kafka Streams application that does as it is told.
type worker struct {
	group string // the application
	id    string
	epoch int32
	does  []kmsg.TaskIDs // nil before it was told
	asked bool           // for the description of its topology
}

// streams sends a heartbeat to the group's coordinator, which clients of this kind look for, and
// reports whether it was answered without an error.
func (w *worker) streams(t *testing.T, client *kgo.Client) bool {
	t.Helper()
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch = w.group, w.id, w.epoch
	r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = append([]kmsg.TaskIDs{}, w.does...), []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if w.epoch == 0 {
		words, changelog := w.group+"-words-repartition", w.group+"-count-changelog"
		r.ActiveTasks = []kmsg.TaskIDs{}
		r.RebalanceTimeoutMillis, r.ProcessID = 10_000, &w.id
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{topic}, RepartitionSinkTopics: []string{words}},
			{SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: words}},
				StateChangelogTopics: []kmsg.TopicInfo{{Topic: changelog, Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}}},
		}}
	}
	at := kadm.NewClient(client).FindGroupCoordinators(context.Background(), r.Group)[r.Group]
	if at.Err != nil {
		return false
	}
	answer, err := client.Broker(int(at.NodeID)).Request(context.Background(), r)
	if err != nil {
		return false
	}
	got := answer.(*kmsg.StreamsGroupHeartbeatResponse)
	switch kerr.ErrorForCode(got.ErrorCode) {
	case nil:
	case kerr.UnknownMemberID, kerr.FencedMemberEpoch:
		w.epoch, w.does = 0, nil
		return false
	default:
		return false
	}
	w.asked = w.asked || got.TopologyDescriptionRequired
	if w.epoch = got.MemberEpoch; got.ActiveTasks != nil {
		w.does = got.ActiveTasks
	}
	return true
}

// asks sends a request to the coordinator of the worker's group.
func (w *worker) asks(t *testing.T, client *kgo.Client, r kmsg.Request) kmsg.Response {
	t.Helper()
	at := kadm.NewClient(client).FindGroupCoordinators(t.Context(), w.group)[w.group]
	answer, err := client.Broker(int(at.NodeID)).RetriableRequest(t.Context(), r)
	if err != nil {
		t.Fatal(at.Err, err)
	}
	return answer
}

func (w *worker) tasks() (n int) {
	for _, t := range w.does {
		n += len(t.Partitions)
	}
	return n
}

// The members of a Kafka Streams application share its tasks, the topics between them are made, and
// another coordinator goes on where the one before was killed.
func TestStreamsProtocol(t *testing.T) {
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic(topic, partitions), troupetest.Setting("group.streams.assignment.interval.ms", "0"))
	client := c.Client()
	one, two := &worker{group: "counting", id: "one"}, &worker{group: "counting", id: "two"}
	await(t, "the first member has all tasks", func() bool { return one.streams(t, client) && one.tasks() == 2*partitions })
	shared := func() bool {
		return one.streams(t, client) && two.streams(t, client) && one.tasks() == partitions && two.tasks() == partitions
	}
	await(t, "two members share the tasks", shared)
	all, err := kadm.NewClient(client).ListTopics(context.Background(), "counting-words-repartition", "counting-count-changelog")
	if err != nil || len(all["counting-words-repartition"].Partitions) != partitions || len(all["counting-count-changelog"].Partitions) != partitions {
		t.Fatalf("the application's topics are %+v, %v", all, err)
	}
	update := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateRequest()
	update.Group, update.MemberID = one.group, one.id
	update.TopologyDescription.Subtopologies = []kmsg.TopologyDescriptionSubtopology{
		{SubtopologyID: "0", Nodes: []kmsg.TopologyDescriptionNode{{Name: "lines", NodeType: 1, SourceTopics: []string{topic}}}},
	}
	if r := one.asks(t, client, update).(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse); !one.asked || r.ErrorCode != 0 {
		t.Errorf("the description was asked for: %t, and is answered %+v", one.asked, r)
	}
	killed := int(kadm.NewClient(client).FindGroupCoordinators(context.Background(), "counting")["counting"].NodeID)
	c.Kill(killed)
	epoch := one.epoch
	await(t, "another coordinator knows them", shared)
	if one.epoch != epoch {
		t.Errorf("the epoch was %d, and is %d after the coordinator was killed", epoch, one.epoch)
	}
	describe := kmsg.NewPtrStreamsGroupDescribeRequest()
	describe.Groups, describe.IncludeTopologyDescription = []string{one.group}, true
	g := one.asks(t, client, describe).(*kmsg.StreamsGroupDescribeResponse).Groups[0]
	if d := g.TopologyDescription; g.TopologyDescriptionStatus != 3 || d == nil || d.Subtopologies[0].Nodes[0].Name != "lines" {
		t.Errorf("the next coordinator describes it as %+v", g)
	}
	c.Restart(killed)
}
