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

// RegistryAddress returns the bound address of the schema registry.
func (b *Broker) RegistryAddress() string { return b.registry.Address().String() }

// AddUnreachableReplica gives a topic on a single-node cluster a second replica that never joins the ISR.
func (b *Broker) AddUnreachableReplica(ctx context.Context, topic string) error {
	node := metadata.Node{ID: 2, Incarnation: 2, Features: metadata.Features}
	if err := b.submit(ctx, metadata.Command{RegisterNode: &metadata.RegisterNode{Node: node}}); err != nil {
		return err
	}

	p := b.node.Image().Partition(topic, 0)
	move := &metadata.AlterReplicas{
		RaftGroup: p.RaftGroup, ExpectedReplicas: []storage.ReplicaID{p.Replicas[0].ID},
		Targets: p.TargetsForVoters([]metadata.NodeID{1, 2}),
	}
	if err := b.submit(ctx, metadata.Command{AlterReplicas: move}); err != nil {
		return err
	}

	// The higher replication factor applies only when the move ends, so report that it has. The
	// index exceeds that of the leader's own reports.
	p = b.node.Image().Partition(topic, 0)
	finished := metadata.MembershipReport{
		RaftGroup: p.RaftGroup, Version: p.Version, Index: 1 << 40,
		Voters: []storage.ReplicaID{p.Replicas[0].ID, p.Replicas[1].ID},
	}
	report := &metadata.ReportMembership{RaftGroups: []metadata.MembershipReport{finished}}
	return b.submit(ctx, metadata.Command{ReportMembership: report})
}

// submit commits a metadata command, and returns its rejection as an error.
func (b *Broker) submit(ctx context.Context, command metadata.Command) error {
	result, err := b.node.Submit(ctx, command)
	if err == nil && result.Err != nil {
		return result.Err
	}
	return err
}
