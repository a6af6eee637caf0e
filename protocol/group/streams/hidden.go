package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client is asked for its rights to the topology that it sends, and the group's may be another: a
// newer one, or that of the member whose id it says. What it may not know of that is left out of
// its answers. It is not refused: an application goes on while it is replaced by its next version.

// unready tells a client why the group cannot work.
func (g *group) unready(hidden func(topic string) bool) string {
	if hidden != nil && slices.ContainsFunc(g.plan.Named, hidden) {
		return "The group's topology has topic(s) that the client is not authorized to describe."
	}
	return g.plan.Detail
}

// HideEndpoints leaves the partitions of hidden topics out of the answer to a heartbeat. Their
// epoch is then that of what is left, as the group's is a checksum of names. It goes through all
// that the members have, so it is not for a coordinator's turn.
func HideEndpoints(r *kmsg.StreamsGroupHeartbeatRequest, out *kmsg.StreamsGroupHeartbeatResponse, hidden func(topic string) bool) {
	left, some := slices.Clone(out.PartitionsByUserEndpoint), false // others are told the same slices
	hides := func(topic string) bool {
		is := hidden(topic)
		some = some || is
		return is
	}
	for i := range left {
		e := &left[i]
		e.ActivePartitions = slices.DeleteFunc(slices.Clone(e.ActivePartitions),
			func(p kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition) bool {
				return hides(p.Topic)
			})
		e.StandbyPartitions = slices.DeleteFunc(slices.Clone(e.StandbyPartitions),
			func(p kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition) bool {
				return hides(p.Topic)
			})
	}
	if !some {
		return
	}
	out.EndpointInformationEpoch, out.PartitionsByUserEndpoint = epochOf(left), left
	if out.EndpointInformationEpoch == r.EndpointInformationEpoch {
		out.PartitionsByUserEndpoint = nil
	}
}
