package handler

import (
	"context"
	"iter"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// electingCluster is a cluster in which t-0 is electing a leader. Node 3 wins as soon as a request
// waits for the election.
type electingCluster struct {
	noReplicaCluster
	elected atomic.Bool
}

func newElectingCluster(t *testing.T) *electingCluster {
	c := &electingCluster{noReplicaCluster: noReplicaCluster{newFakeCluster(t, 3)}}
	c.Image().Nodes[3].Listeners = []metadata.Listener{{Host: "three", Port: 9092}}
	return c
}

func (c *electingCluster) MetaLeader() metadata.NodeID { return 1 }

func (c *electingCluster) IsElecting(storage.RaftGroupID) bool { return !c.elected.Load() }

func (c *electingCluster) AwaitElection(context.Context, storage.RaftGroupID) error {
	c.elected.Store(true)
	return nil
}

func (c *electingCluster) Leadership(storage.RaftGroupID) clusterinfo.LeaderAndISR {
	if !c.elected.Load() {
		return clusterinfo.LeaderAndISR{}
	}
	return clusterinfo.LeaderAndISR{Known: true, Node: 3, Epoch: 7}
}

func TestMetadataWaitsForElection(t *testing.T) {
	for name, topics := range map[string][]kmsg.MetadataRequestTopic{
		"all topics": nil,
		"by name":    {{Topic: kmsg.StringPtr("t")}},
		"by ID":      {{TopicID: metadata.TopicID{1}}},
	} {
		t.Run(name, func(t *testing.T) {
			request := &kmsg.MetadataRequest{Version: 12, Topics: topics}

			response := callHandler[*kmsg.MetadataResponse](t, newElectingCluster(t), clusterMetadata, request)

			if got := response.Topics[0].Partitions[0].Leader; got != 3 {
				t.Errorf("got leader %d, want 3", got)
			}
		})
	}
}

// crashedLeaderCluster names node 2 as the leader, until a request finds that it has crashed.
type crashedLeaderCluster struct {
	*electingCluster
	detected atomic.Bool
}

func (c *crashedLeaderCluster) RemoteLeaders(iter.Seq[storage.RaftGroupID]) []metadata.NodeID {
	return []metadata.NodeID{2}
}

func (c *crashedLeaderCluster) ConfirmAlive([]metadata.NodeID) {
	c.detected.Store(true)
}

func (c *crashedLeaderCluster) IsElecting(s storage.RaftGroupID) bool {
	return c.detected.Load() && c.electingCluster.IsElecting(s)
}

func (c *crashedLeaderCluster) Leadership(s storage.RaftGroupID) clusterinfo.LeaderAndISR {
	if !c.detected.Load() {
		return clusterinfo.LeaderAndISR{Known: true, Node: 2, Epoch: 6}
	}
	return c.electingCluster.Leadership(s)
}

func TestMetadataDoesNotNameLeaderThatHasJustCrashed(t *testing.T) {
	c := &crashedLeaderCluster{electingCluster: newElectingCluster(t)}

	response := callHandler[*kmsg.MetadataResponse](t, c, clusterMetadata, &kmsg.MetadataRequest{Version: 12})

	if got := response.Topics[0].Partitions[0].Leader; got != 3 {
		t.Errorf("got leader %d, want 3", got)
	}
}

func TestMetadataIgnoresElectionOfOtherTopic(t *testing.T) {
	c := newElectingCluster(t)
	request := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("u")}}}

	callHandler[*kmsg.MetadataResponse](t, c, clusterMetadata, request)

	if c.elected.Load() {
		t.Error("the request waited for a topic that it does not name")
	}
}

func TestProduceWaitsForLeaderHint(t *testing.T) {
	for name, test := range map[string]struct {
		version    int16
		timeoutMS  int32
		wantLeader int32
	}{
		"hint":                 {version: 10, timeoutMS: 3_600_000, wantLeader: 3},
		"expired timeout":      {version: 10, timeoutMS: 0, wantLeader: -1},
		"version without hint": {version: 9, timeoutMS: 3_600_000, wantLeader: -1},
	} {
		t.Run(name, func(t *testing.T) {
			request := &kmsg.ProduceRequest{
				Version: test.version, Acks: -1, TimeoutMillis: test.timeoutMS,
				Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{}}}},
			}

			response := callHandler[*kmsg.ProduceResponse](t, newElectingCluster(t), produce, request)

			got := response.Topics[0].Partitions[0]
			if got.ErrorCode != kerr.NotLeaderForPartition.Code {
				t.Errorf("got error code %d, want NOT_LEADER_OR_FOLLOWER", got.ErrorCode)
			}
			if got.CurrentLeader.LeaderID != test.wantLeader {
				t.Errorf("got leader hint %d, want %d", got.CurrentLeader.LeaderID, test.wantLeader)
			}
		})
	}
}

func TestFetchWaitsForLeaderHint(t *testing.T) {
	for name, test := range map[string]struct {
		version    int16
		maxWaitMS  int32
		wantLeader int32
	}{
		"hint":                      {version: 16, maxWaitMS: 3_600_000, wantLeader: 3},
		"no wait":                   {version: 16, maxWaitMS: 0, wantLeader: -1},
		"version without endpoints": {version: 12, maxWaitMS: 3_600_000, wantLeader: -1},
	} {
		t.Run(name, func(t *testing.T) {
			c := newElectingCluster(t)
			maxBytes := func() int64 { return 1 << 20 }
			sessions := newFetchSessions(func() int { return 1 }, maxBytes, time.Now, c.InFlight())
			request := kmsg.NewPtrFetchRequest()
			request.Version = test.version
			request.ReplicaID = -1
			request.MaxWaitMillis = test.maxWaitMS
			request.Topics = []kmsg.FetchRequestTopic{
				{Topic: "t", TopicID: c.Image().Topics["t"].ID, Partitions: []kmsg.FetchRequestTopicPartition{{}}},
			}

			response := callHandler[*kmsg.FetchResponse](t, c, sessions.fetch, request)

			if got := response.Topics[0].Partitions[0].CurrentLeader.LeaderID; got != test.wantLeader {
				t.Errorf("got leader hint %d, want %d", got, test.wantLeader)
			}
		})
	}
}

func TestFindCoordinatorWaitsForElection(t *testing.T) {
	c := newElectingCluster(t)
	c.Image().Topics[metadata.ConsumerOffsets] = c.Image().Topics["t"]
	request := &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: []string{"g"}}

	response := callHandler[*kmsg.FindCoordinatorResponse](t, c, findCoordinator, request)

	if got := response.Coordinators[0].NodeID; got != 3 {
		t.Errorf("got coordinator %d, want 3", got)
	}
}
