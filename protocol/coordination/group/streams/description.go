package streams

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// descriptionRequest tracks requests for the topology description (KIP-1331). They go to one member
// at a time with exponential backoff, because an application can be configured not to respond.
type descriptionRequest struct {
	// refresh requests a description even if one is stored. A restarted application may have
	// different processors with the same topology.
	refresh   bool
	nextAt    int64 // earliest time of the next request; 0 means immediately
	backoffMS int64 // current backoff
	// received causes further descriptions to be rejected, since each update rewrites the entire
	// topology. A new coordinator accepts one unsolicited description, which its predecessor may
	// have requested.
	received bool
}

// Backoff limits for description requests.
const minDescriptionBackoffMS, maxDescriptionBackoffMS = 30_000, 3_600_000

// maybeRequestDescription reports whether m should send the topology description now and, if so,
// advances the backoff.
func (g *group) maybeRequestDescription(now int64, m *groupMember) bool {
	request := &g.descriptionRequest
	upToDate := g.description != nil && !request.refresh
	if upToDate || m.topologyEpoch != g.topology.Epoch || now < request.nextAt {
		return false
	}

	request.backoffMS = min(max(2*request.backoffMS, minDescriptionBackoffMS), maxDescriptionBackoffMS)
	request.nextAt = now + request.backoffMS
	return true
}

// UpdateDescription handles a StreamsGroupTopologyDescriptionUpdate request. The description is
// stored in the topology record and is discarded with it.
func (svc *Service) UpdateDescription(r *kmsg.StreamsGroupTopologyDescriptionUpdateRequest, reply coordination.Reply) {
	reject := func(err *protocol.Error) kmsg.Response {
		out := r.ResponseKind().(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse)
		out.ErrorCode = err.Kafka.Code
		out.ErrorMessage = protocol.Detail(err)
		return out
	}
	svc.manager.HandleRequest(r.Group, reply, reject, func() (kmsg.Response, *protocol.Error) {
		g := svc.lookupGroup(r.Group)
		switch {
		case r.Group == "":
			return nil, protocol.Errorf(kerr.InvalidRequest, "GroupId can't be empty.")
		case r.MemberID == "":
			return nil, protocol.Errorf(kerr.InvalidRequest, "MemberId can't be empty.")
		case g == nil:
			return nil, protocol.Errorf(kerr.GroupIDNotFound, "Group %s not found, or not a streams group.", r.Group)
		case g.members[r.MemberID] == nil:
			return nil, protocol.Errorf(kerr.UnknownMemberID, "The member does not belong to group %s.", g.ID)
		case g.topology != nil && r.TopologyEpoch != g.topology.Epoch:
			return nil, protocol.Errorf(kerr.InvalidRequest,
				"Topology epoch %d does not match the group's current topology epoch %d.",
				r.TopologyEpoch, g.topology.Epoch)
		case g.topology == nil || r.TopologyEpoch != g.members[r.MemberID].topologyEpoch:
			return nil, protocol.Errorf(kerr.InvalidRequest,
				"Topology epoch %d must match the topology epoch of both the group and the member.", r.TopologyEpoch)
		}
		return r.ResponseKind(), g.storeDescription(&r.TopologyDescription)
	})
}

// storeDescription validates d and persists it unless it is unchanged.
func (g *group) storeDescription(d *topology.Description) *protocol.Error {
	if err := topology.CheckDescription(d); err != nil {
		return err
	}

	if g.description != nil &&
		bytes.Equal(topology.AppendDescription(nil, d), topology.AppendDescription(nil, g.description)) {
		g.descriptionRequest = descriptionRequest{received: true}
		return nil
	}
	if g.descriptionRequest.received {
		return protocol.Errorf(kerr.StreamsTopologyDescriptionUpdateFailed,
			"The group already has a topology description and did not request an update.")
	}

	if !g.HasCapacity(topology.DescriptionSize(d) - topology.DescriptionSize(g.description)) {
		// Use an error that the client does not retry immediately.
		return protocol.Errorf(kerr.StreamsTopologyDescriptionUpdateFailed,
			"The group coordinator has insufficient memory to store the topology description.")
	}

	record := g.Key(topologyType, "").Record(&topologyValue{Topology: g.topology, description: d})
	if err := g.Write([]coordination.Record{record}); err != nil {
		return &protocol.Error{Kafka: err}
	}
	g.descriptionRequest = descriptionRequest{received: true}
	return nil
}

// Description returns the group's topology description, or nil. The caller must not modify it.
func (svc *Service) Description(id string) *topology.Description {
	if g := svc.lookupGroup(id); g != nil {
		return g.description
	}
	return nil
}
