package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// A leader that was deposed follows another one before that one has told it: a client that asks for
// the leader it knew is told what the replica knows.
func TestSuccessorOfADeposedLeader(t *testing.T) {
	p := &metadata.Partition{Replicas: []metadata.Replica{{ID: 11, Node: 1}, {ID: 12, Node: 2}}, Leaving: []metadata.Replica{{ID: 13, Node: 3}}}
	follows := func(leader storage.ReplicaID, epoch int32) *replica.View {
		return &replica.View{Role: replica.Follower, Leader: leader, Epoch: epoch}
	}
	two := clusterinfo.LeaderAndISR{Known: true, Node: 2, Epoch: 7}
	for name, c := range map[string]struct {
		told  clusterinfo.LeaderAndISR
		own   *replica.View
		node  metadata.NodeID
		epoch int32
	}{
		"nothing is known":                       {clusterinfo.LeaderAndISR{}, nil, -1, -1},
		"only what a leader told":                {two, nil, 2, 7},
		"deposed, and nobody told anything yet":  {clusterinfo.LeaderAndISR{}, follows(12, 8), 2, 8},
		"what is told is of an earlier leader":   {two, follows(11, 8), 1, 8},
		"what is told is newer":                  {two, follows(11, 6), 2, 7},
		"the leader is one that leaves":          {two, follows(13, 8), 3, 8},
		"a vote is going on":                     {two, follows(0, 8), -1, 8},
		"the leader is no member that is known":  {two, follows(99, 8), -1, 8},
		"this replica leads, and told it itself": {clusterinfo.LeaderAndISR{Known: true, Node: 1, Epoch: 8}, &replica.View{Role: replica.Leader, Leader: 11, Epoch: 8}, 1, 8},
	} {
		if node, epoch := latestKnownLeader(p, c.told, c.own); node != c.node || epoch != c.epoch {
			t.Errorf("%s: node %d in epoch %d, want %d in %d", name, node, epoch, c.node, c.epoch)
		}
	}
}

// deposed is a cluster of whose partition this node, 1, has no replica.
type deposed struct{ *fakeCluster }

func (d deposed) Replica(storage.RaftGroupID) *replica.Ref { return nil }
func (d deposed) Self() metadata.NodeID                    { return 1 }

// The epoch is told also where the leader cannot be: the client then knows that its own is old.
func TestHintWithoutALeaderToGoTo(t *testing.T) {
	o := &fakeCluster{machine: metadata.NewMachine(), leaders: map[storage.RaftGroupID]clusterinfo.LeaderAndISR{300: {Known: true, Node: 2, Epoch: 8}}}
	o.Image().Nodes[2] = &metadata.Node{ID: 2, Listeners: []metadata.Listener{{Name: "PLAINTEXT", Host: "two", Port: 9092}}}
	p := &metadata.Partition{RaftGroup: 300}
	for _, c := range []struct {
		down    []metadata.NodeID
		node    int32
		brokers int
	}{{nil, 2, 1}, {[]metadata.NodeID{2}, -1, 0}} {
		o.down = c.down
		r, part := kmsg.NewPtrProduceResponse(), kmsg.NewProduceResponseTopicPartition()
		r.Version = 10
		call := &Call{Request: &server.Request{Listener: "PLAINTEXT"}, Cluster: deposed{o}}
		(&produceState{call: call, response: r}).addLeaderHint(p, &part)
		if part.CurrentLeader.LeaderID != c.node || part.CurrentLeader.LeaderEpoch != 8 || len(r.Brokers) != c.brokers {
			t.Errorf("with %v down: %+v, brokers %+v", c.down, part.CurrentLeader, r.Brokers)
		}
	}
}

// quiet is the node of a replica that does nothing.
type quiet struct{ replica.Node }

func (quiet) OnViewChanged(*replica.View) {}

// seeking is a cluster of whose partition this node has a replica that does not lead yet.
type seeking struct {
	Cluster
	ref *replica.Ref
}

func (s seeking) Replica(storage.RaftGroupID) *replica.Ref { return s.ref }

// A replica that is about to lead hears of the first batch of a producer which was refused because
// it did not lead: what came behind that one is not to overtake it.
func TestAReplicaHearsWhatWasRefusedInFrontOfIt(t *testing.T) {
	store, begin := memory.New(), raft.Join(300, 7)
	if err := store.Write([]storage.Append{begin}); err != nil {
		t.Fatal(err)
	}
	var told []any
	ref, err := replica.OpenPartition(replica.Options{RaftGroup: 300, Replica: 7, Self: 1, State: begin.State, Store: store, Node: quiet{}},
		func(*replica.Actor) (replica.Mailbox, error) { return func(m any) { told = append(told, m) }, nil })
	if err != nil {
		t.Fatal(err)
	}
	topic := &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{{Topic: "t", RaftGroup: 300}}}
	p := &produceState{call: &Call{Cluster: seeking{ref: ref}}, response: kmsg.NewPtrProduceResponse()}
	b := batch.Build([]batch.Record{{Value: []byte("v")}})
	b.SetProducer(7, 0, 0)
	told = nil
	rejected := p.appendPartition(topic, &kmsg.ProduceRequestTopicPartition{Records: b}, &kmsg.ProduceResponseTopicPartition{})
	if rejected == nil || rejected.Kafka != kerr.NotLeaderForPartition {
		t.Fatalf("it is answered with %v", rejected)
	}
	if want, _ := partition.NewRejectedBatch(b); len(told) != 1 || *told[0].(*partition.RejectedBatch) != want {
		t.Errorf("the replica is told %v", told)
	}
}
