package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// describeStreams populates g and returns true if it is a streams group (KIP-1071).
func describeStreams(ctx context.Context, s *cli.Session, g *GroupDescription) bool {
	coordinator, err := s.Admin.Coordinator(ctx, g.Group)
	if err != nil {
		return false
	}
	r := kmsg.NewPtrStreamsGroupDescribeRequest()
	r.Groups = []string{g.Group}
	resp, err := s.Client.Broker(int(coordinator.NodeID)).RetriableRequest(ctx, r)
	if err != nil {
		return false
	}
	all := resp.(*kmsg.StreamsGroupDescribeResponse).Groups
	if len(all) != 1 || all[0].ErrorCode != 0 || all[0].Topology == nil {
		return false
	}
	d := &all[0]
	g.State, g.Type, g.Topology = d.State, "streams", d.Topology
	g.setCoordinator(kadm.BrokerDetail{NodeID: coordinator.NodeID, Host: coordinator.Host, Port: coordinator.Port})
	if d.AssignorName != nil {
		g.Assignor = *d.AssignorName
	}
	for i := range d.Members {
		m, assigned := &d.Members[i], kadm.TopicsSet{}
		topology.ForEachAssignedSource(d, m, assigned.Add)
		g.addMember(memberRow{m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, nil, nil}, assigned)
	}
	return true
}
