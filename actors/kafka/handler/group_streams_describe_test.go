package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// A description can contain topics that the topology does not list, such as sink topics.
func TestTopologyDescriptionRequiresTopicDescribe(t *testing.T) {
	d := &topology.Description{
		Subtopologies: []kmsg.TopologyDescriptionSubtopology{{Nodes: []topology.Node{{SinkTopic: new("out")}}}},
	}
	for _, allowed := range []bool{true, false} {
		c := &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}}
		c.authorizer = authorizerFunc(func(r Permission) bool { return allowed || r.Kind != authz.Topic })
		var out kmsg.StreamsGroupDescribeResponseGroup
		err := (&Call{Request: &server.Request{}, Cluster: c}).addTopologyDescription(&out, d)
		if (err == nil) != allowed || (out.TopologyDescription != nil) != allowed {
			t.Errorf("allowed=%t: unexpected error %v or description %+v", allowed, err, out.TopologyDescription)
		}
	}
}
