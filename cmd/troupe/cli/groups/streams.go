package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// describeStreams tells the state and members of a Kafka Streams application whose coordinator
// gives tasks to its members (KIP-1071), and reports whether the group is one.
func describeStreams(ctx context.Context, s *cli.Session, g *GroupDescription) bool {
	at, err := s.Admin.Coordinator(ctx, g.Group)
	if err != nil {
		return false
	}
	r := kmsg.NewPtrStreamsGroupDescribeRequest()
	r.Groups = []string{g.Group}
	answer, err := s.Client.Broker(int(at.NodeID)).RetriableRequest(ctx, r)
	if err != nil {
		return false
	}
	all := answer.(*kmsg.StreamsGroupDescribeResponse).Groups
	if len(all) != 1 || all[0].ErrorCode != 0 || all[0].Topology == nil {
		return false
	}
	d := &all[0]
	g.State, g.Type, g.Topology = d.State, "streams", d.Topology
	g.coordinatedBy(kadm.BrokerDetail{NodeID: at.NodeID, Host: at.Host, Port: at.Port})
	if d.AssignorName != nil {
		g.Assignor = *d.AssignorName
	}
	for i := range d.Members {
		m, assigned := &d.Members[i], kadm.TopicsSet{}
		topology.Reads(d, m, assigned.Add)
		g.add(memberRow{m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, nil, nil}, assigned)
	}
	return true
}
