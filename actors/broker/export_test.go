package broker

import (
	"context"
	"net"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// DialAsPeer dials address with the verification that the console applies to other nodes.
func (b *Broker) DialAsPeer(ctx context.Context, address string) (net.Conn, error) {
	return b.newSASLListener(b.node.Addresses().Listeners[0], "itself:9092").Dial(ctx, "tcp", address)
}

// ConsoleLoginAddress returns the advertised address of the listener for console logins.
func (b *Broker) ConsoleLoginAddress() string { return b.selectSASLListener().Brokers[0] }

// AddUnreachableReplica gives a topic on a single-node cluster a second replica that never joins the ISR.
func (b *Broker) AddUnreachableReplica(ctx context.Context, topic string) error {
	p := b.node.Image().Partition(topic, 0)
	for _, command := range []metadata.Command{
		{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 2, Incarnation: 2, Features: metadata.Features}}},
		{AlterReplicas: &metadata.AlterReplicas{
			RaftGroup: p.RaftGroup, ExpectedReplicas: []storage.ReplicaID{p.Replicas[0].ID},
			Targets: p.TargetsForVoters([]metadata.NodeID{1, 2}),
		}},
	} {
		if r, err := b.node.Submit(ctx, command); err != nil {
			return err
		} else if r.Err != nil {
			return r.Err
		}
	}
	return nil
}
