package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// A description names topics that its topology does not, as those that are only written to.
func TestADescriptionIsForWhoMayKnowOfItsTopics(t *testing.T) {
	d := &topology.Description{Subtopologies: []kmsg.TopologyDescriptionSubtopology{{Nodes: []topology.Node{{SinkTopic: new("out")}}}}}
	for _, may := range []bool{true, false} {
		c := &guarded{bounded: &bounded{newFakeCluster(t, 3), 1000}}
		c.authorizer = allowing(func(r Permission) bool { return may || r.Kind != authz.Topic })
		var out kmsg.StreamsGroupDescribeResponseGroup
		err := (&Call{Request: &server.Request{}, Cluster: c}).addTopologyDescription(&out, d)
		if (err == nil) != may || (out.TopologyDescription != nil) != may {
			t.Errorf("who may: %t, is told %v and %+v", may, err, out.TopologyDescription)
		}
	}
}
