package handler

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// A deposed leader's replica follows the new leader before the node receives a leadership update.
// Leader hints use the newer information.
func TestLatestKnownLeader(t *testing.T) {
	p := &metadata.Partition{
		Replicas: []metadata.Replica{{ID: 11, Node: 1}, {ID: 12, Node: 2}},
		Leaving:  []metadata.Replica{{ID: 13, Node: 3}},
	}
	follows := func(leader storage.ReplicaID, epoch int32) *replica.View {
		return &replica.View{Role: replica.Follower, Leader: leader, Epoch: epoch}
	}
	two := clusterinfo.LeaderAndISR{Known: true, Node: 2, Epoch: 7}
	for name, c := range map[string]struct {
		reported  clusterinfo.LeaderAndISR
		localView *replica.View
		node      metadata.NodeID
		epoch     int32
	}{
		"unknown leader":               {clusterinfo.LeaderAndISR{}, nil, -1, -1},
		"reported leader only":         {two, nil, 2, 7},
		"local view only":              {clusterinfo.LeaderAndISR{}, follows(12, 8), 2, 8},
		"local view is newer":          {two, follows(11, 8), 1, 8},
		"reported leader is newer":     {two, follows(11, 6), 2, 7},
		"leader is being removed":      {two, follows(13, 8), 3, 8},
		"election in progress":         {two, follows(0, 8), -1, 8},
		"leader is not a known member": {two, follows(99, 8), -1, 8},
		"local replica is the leader": {clusterinfo.LeaderAndISR{Known: true, Node: 1, Epoch: 8},
			&replica.View{Role: replica.Leader, Leader: 11, Epoch: 8}, 1, 8},
	} {
		if node, epoch := latestKnownLeader(p, c.reported, c.localView); node != c.node || epoch != c.epoch {
			t.Errorf("%s: node %d in epoch %d, want %d in %d", name, node, epoch, c.node, c.epoch)
		}
	}
}

// noReplicaCluster is a cluster in which the local node, 1, hosts no replicas.
type noReplicaCluster struct{ *fakeCluster }

func (c noReplicaCluster) Replica(storage.RaftGroupID) *replica.Ref { return nil }
func (c noReplicaCluster) Self() metadata.NodeID                    { return 1 }

// The hint includes the epoch even if the leader is offline, so that the client can detect stale
// metadata.
func TestLeaderHintWithOfflineLeader(t *testing.T) {
	o := &fakeCluster{
		machine: metadata.NewMachine(),
		leaders: map[storage.RaftGroupID]clusterinfo.LeaderAndISR{300: {Known: true, Node: 2, Epoch: 8}},
	}
	o.Image().Nodes[2] = &metadata.Node{
		ID: 2, Listeners: []metadata.Listener{{Name: "PLAINTEXT", Host: "two", Port: 9092}},
	}
	p := &metadata.Partition{RaftGroup: 300}
	for _, c := range []struct {
		down    []metadata.NodeID
		node    int32
		brokers int
	}{{nil, 2, 1}, {[]metadata.NodeID{2}, -1, 0}} {
		o.down = c.down
		r, part := kmsg.NewPtrProduceResponse(), kmsg.NewProduceResponseTopicPartition()
		r.Version = 10
		call := &Call{Request: &server.Request{Listener: "PLAINTEXT"}, Cluster: noReplicaCluster{o}}
		(&produceState{call: call, response: r}).addLeaderHint(p, &part)
		if part.CurrentLeader.LeaderID != c.node || part.CurrentLeader.LeaderEpoch != 8 || len(r.Brokers) != c.brokers {
			t.Errorf("with %v down: %+v, brokers %+v", c.down, part.CurrentLeader, r.Brokers)
		}
	}
}

// noopReplicaNode is a replica.Node that ignores view changes.
type noopReplicaNode struct{ replica.Node }

func (noopReplicaNode) OnViewChanged(*replica.View) {}

// followerCluster is a cluster whose local replica is not yet the leader.
type followerCluster struct {
	Cluster
	ref *replica.Ref
}

func (c followerCluster) Replica(storage.RaftGroupID) *replica.Ref { return c.ref }

// A follower is notified when a producer's first batch is rejected. If it then becomes leader,
// later batches must not overtake that batch.
func TestProduceNotifiesFollowerOfRejectedBatch(t *testing.T) {
	store, begin := memory.New(), raft.Join(300, 7)
	if err := store.Write([]storage.Append{begin}); err != nil {
		t.Fatal(err)
	}
	var messages []any
	ref, err := replica.OpenPartition(replica.Options{
		Now:       func() int64 { return time.Now().UnixMilli() },
		RaftGroup: 300,
		Replica:   7,
		Self:      1,
		State:     begin.State,
		Store:     store,
		Node:      noopReplicaNode{},
	},
		func(*replica.Actor) (replica.Mailbox, error) {
			return func(m any) { messages = append(messages, m) }, nil
		})
	if err != nil {
		t.Fatal(err)
	}
	topic := &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{{Topic: "t", RaftGroup: 300}}}
	p := &produceState{call: &Call{Cluster: followerCluster{ref: ref}}, response: kmsg.NewPtrProduceResponse()}
	b := batch.Build([]batch.Record{{Value: []byte("v")}})
	b.SetProducer(7, 0, 0)
	messages = nil
	rejected := p.appendPartition(topic, &kmsg.ProduceRequestTopicPartition{Records: b},
		&kmsg.ProduceResponseTopicPartition{})
	if rejected == nil || rejected.Kafka != kerr.NotLeaderForPartition {
		t.Fatalf("got error %v, want NOT_LEADER_OR_FOLLOWER", rejected)
	}
	if want, _ := partition.NewRejectedBatch(b); len(messages) != 1 || *messages[0].(*partition.RejectedBatch) != want {
		t.Errorf("replica received %v, want one RejectedBatch", messages)
	}
}
