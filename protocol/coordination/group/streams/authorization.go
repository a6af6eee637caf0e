package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client is authorized against the topology that it sends. The group's topology may differ: it
// can be newer, or the client may be using another member's ID. Unauthorized topics are omitted
// from responses. The client is not rejected, so an application continues to run during a rolling
// upgrade.

// notReadyDetail explains why the group is not ready, without revealing unauthorized topic names.
func (g *group) notReadyDetail(unauthorized func(topic string) bool) string {
	if unauthorized != nil && slices.ContainsFunc(g.plan.DetailTopics, unauthorized) {
		return "The group's topology has topic(s) that the client is not authorized to describe."
	}
	return g.plan.Detail
}

// FilterEndpoints removes unauthorized topics from the endpoints in out. It recomputes the endpoint
// epoch, which is a checksum that covers topic names. It scans all assignments, so it must not run
// in the coordinator actor.
func FilterEndpoints(
	r *kmsg.StreamsGroupHeartbeatRequest, out *kmsg.StreamsGroupHeartbeatResponse, unauthorized func(topic string) bool,
) {
	filtered, changed := slices.Clone(out.PartitionsByUserEndpoint), false // shared with other responses
	omit := func(topic string) bool {
		denied := unauthorized(topic)
		changed = changed || denied
		return denied
	}

	for i := range filtered {
		e := &filtered[i]
		e.ActivePartitions = slices.DeleteFunc(slices.Clone(e.ActivePartitions),
			func(p kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition) bool {
				return omit(p.Topic)
			})
		e.StandbyPartitions = slices.DeleteFunc(slices.Clone(e.StandbyPartitions),
			func(p kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition) bool {
				return omit(p.Topic)
			})
	}

	if !changed {
		return
	}
	out.EndpointInformationEpoch = endpointEpoch(filtered)
	out.PartitionsByUserEndpoint = filtered
	if out.EndpointInformationEpoch == r.EndpointInformationEpoch {
		out.PartitionsByUserEndpoint = nil
	}
}
