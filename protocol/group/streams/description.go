package streams

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// asking is how members are asked for the description of their topology (KIP-1331): one at a time,
// and ever more seldom, as an application may be set to send none.
type asking struct {
	// anew has it asked for although there is one. An application that starts again may have other
	// processors, and ask the same of topics.
	anew  bool
	next  int64 // when the next member may be asked, 0 if at once
	pause int64 // that ends then, in ms
	// answered has no other one taken: however small, it would be written with all of its topology.
	// A coordinator takes one that it has not asked for, as the one before it may have.
	answered bool
}

// The pauses between two members that are asked.
const firstPauseMS, longestPauseMS = 30_000, 3_600_000

// asks reports whether a member is to send the description now.
func (g *group) asks(now int64, m *worker) bool {
	a := &g.asking
	if g.description != nil && !a.anew || m.topologyEpoch != g.shape.Epoch || now < a.next {
		return false
	}
	a.pause = min(max(2*a.pause, firstPauseMS), longestPauseMS)
	a.next = now + a.pause
	return true
}

// UpdateDescription takes a StreamsGroupTopologyDescriptionUpdate request. The description is kept
// in the record of its topology, and so goes with that.
func (c *Groups) UpdateDescription(r *kmsg.StreamsGroupTopologyDescriptionUpdateRequest, reply coordination.Reply) {
	reject := func(err *protocol.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse)
		out.ErrorCode, out.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		return out
	}
	c.all.HandleRequest(r.Group, reply, reject, func() (kmsg.Response, *protocol.Error) {
		g := c.group(r.Group)
		switch {
		case r.Group == "" || r.MemberID == "":
			return nil, protocol.Errorf(kerr.InvalidRequest, "GroupId and MemberId can't be empty.")
		case g == nil:
			return nil, protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found, or not a streams group.", r.Group)
		case g.members[r.MemberID] == nil:
			return nil, protocol.Errorf(kerr.UnknownMemberID, "The member is not one of group %s.", g.ID)
		case g.shape == nil || r.TopologyEpoch != g.shape.Epoch || r.TopologyEpoch != g.members[r.MemberID].topologyEpoch:
			return nil, protocol.Errorf(kerr.InvalidRequest, "Topology epoch %d is not that of the group and the member.", r.TopologyEpoch)
		}
		return r.ResponseKind(), g.keep(&r.TopologyDescription)
	})
}

// keep writes a description, unless it is the one that is there.
func (g *group) keep(d *topology.Description) *protocol.Error {
	if err := topology.CheckDescription(d); err != nil {
		return err
	}
	if g.description != nil && bytes.Equal(topology.AppendDescription(nil, d), topology.AppendDescription(nil, g.description)) {
		g.asking = asking{answered: true}
		return nil
	}
	if g.asking.answered {
		return protocol.Errorf(kerr.StreamsTopologyDescriptionUpdateFailed, "The group has a description, and has not asked for another.")
	}
	if !g.HasCapacity(topology.DescriptionSize(d) - topology.DescriptionSize(g.description)) {
		// not an error after which the client sends it again at once
		return protocol.Errorf(kerr.StreamsTopologyDescriptionUpdateFailed, "Groups have no memory left for the description.")
	}
	if err := g.Write([]coordination.Record{g.Key(topologyType, "").Record(&shape{g.shape, d})}); err != nil {
		return &protocol.Error{Kafka: err}
	}
	g.asking = asking{answered: true}
	return nil
}

// Description returns that of a group's topology, which nobody may change; nil if there is none.
func (c *Groups) Description(id string) *topology.Description {
	if g := c.group(id); g != nil {
		return g.description
	}
	return nil
}
