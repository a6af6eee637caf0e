package load

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// StreamsMember simulates a Kafka Streams member that accepts every assignment. Its topology counts
// words, and has two tasks for each partition of Topic.
type StreamsMember struct {
	Group string // application ID
	ID    string
	Topic string

	Epoch                int32
	Coordinator          int  // node that accepted the last heartbeat
	DescriptionRequested bool // the coordinator requested the topology description
	Evictions            int  // times that the coordinator did not recognize the member or its epoch

	activeTasks []kmsg.TaskIDs // nil until the first assignment
}

// Heartbeat locates the coordinator and sends one heartbeat. After an eviction, the next heartbeat
// joins the group again.
func (m *StreamsMember) Heartbeat(ctx context.Context, client *kgo.Client) error {
	coordinator := kadm.NewClient(client).FindGroupCoordinators(ctx, m.Group)[m.Group]
	if coordinator.Err != nil {
		return fmt.Errorf("find the coordinator of %s: %w", m.Group, coordinator.Err)
	}

	resp, err := m.request().RequestWith(ctx, client.Broker(int(coordinator.NodeID)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.FencedMemberEpoch) {
		m.Evictions++
		m.Epoch = 0
		m.activeTasks = nil
	}
	if err != nil {
		return fmt.Errorf("heartbeat of member %s of %s: %w", m.ID, m.Group, err)
	}

	m.Epoch = resp.MemberEpoch
	m.Coordinator = int(coordinator.NodeID)
	m.DescriptionRequested = m.DescriptionRequested || resp.TopologyDescriptionRequired
	if resp.ActiveTasks != nil {
		m.activeTasks = resp.ActiveTasks
	}
	return nil
}

func (m *StreamsMember) request() *kmsg.StreamsGroupHeartbeatRequest {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Group = m.Group
	r.MemberID = m.ID
	r.MemberEpoch = m.Epoch
	r.ActiveTasks = []kmsg.TaskIDs{}
	r.StandbyTasks = []kmsg.TaskIDs{}
	r.WarmupTasks = []kmsg.TaskIDs{}
	if m.Epoch != 0 {
		r.ActiveTasks = append(r.ActiveTasks, m.activeTasks...)
		return r
	}

	words := m.Group + "-words-repartition"
	changelog := kmsg.TopicInfo{
		Topic:   m.Group + "-count-changelog",
		Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}},
	}
	r.RebalanceTimeoutMillis = int32(polltest.HangTimeout.Milliseconds())
	r.ProcessID = &m.ID
	r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{m.Topic}, RepartitionSinkTopics: []string{words}},
			{
				SubtopologyID:           "1",
				RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: words}},
				StateChangelogTopics:    []kmsg.TopicInfo{changelog},
			},
		},
	}
	return r
}

// TaskCount returns the number of the member's active tasks.
func (m *StreamsMember) TaskCount() (n int) {
	for _, t := range m.activeTasks {
		n += len(t.Partitions)
	}
	return n
}
