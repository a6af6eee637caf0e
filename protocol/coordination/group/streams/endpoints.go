package streams

import (
	"cmp"
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// endpointCache maps application endpoints to their partitions for interactive queries. epoch is a
// checksum of entries, which clients echo to avoid receiving unchanged data.
type endpointCache struct {
	valid   bool
	epoch   int32
	entries []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint
}

// endpoint is the interactive query address of a process.
type endpoint struct {
	host string
	port uint16
}

// partitionsByTopic maps topic names to partition indexes.
type partitionsByTopic map[string][]int32

// refreshEndpoints rebuilds the endpoint cache if it is invalid.
func (g *group) refreshEndpoints(topics offsets.TopicLookup) {
	if g.endpoints.valid {
		return
	}

	sources := make(map[string][]string)
	for i := range g.topology.Subtopologies {
		sources[g.topology.Subtopologies[i].SubtopologyID] = topology.Sources(&g.topology.Subtopologies[i])
	}

	byEndpoint := make(map[endpoint]*[2]partitionsByTopic)
	for _, m := range g.members {
		if m.endpoint == nil {
			continue
		}
		e := endpoint{host: m.endpoint.Host, port: m.endpoint.Port}
		if byEndpoint[e] == nil {
			byEndpoint[e] = &[2]partitionsByTopic{{}, {}}
		}

		for role, s := range m.assigned {
			role = min(role, standby) // report warm-up tasks as standbys
			for _, t := range s {
				for _, name := range sources[t.subtopology] {
					if _, n := topics(name); int(t.index) < n {
						byEndpoint[e][role][name] = append(byEndpoint[e][role][name], t.index)
					}
				}
			}
		}
	}

	g.endpoints = newEndpointCache(byEndpoint)
}

// newEndpointCache converts each endpoint's active and standby partitions to sorted response
// entries.
func newEndpointCache(byEndpoint map[endpoint]*[2]partitionsByTopic) endpointCache {
	all := []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{}
	inOrder := func(a, b endpoint) int { return cmp.Or(cmp.Compare(a.host, b.host), cmp.Compare(a.port, b.port)) }
	for _, e := range slices.SortedFunc(maps.Keys(byEndpoint), inOrder) {
		entry := kmsg.NewStreamsGroupHeartbeatResponsePartitionsByUserEndpoint()
		entry.UserEndpoint = kmsg.Endpoint{Host: e.host, Port: e.port}

		for _, name := range slices.Sorted(maps.Keys(byEndpoint[e][active])) {
			entry.ActivePartitions = append(entry.ActivePartitions,
				kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition{
					Topic: name, Partitions: member.SortedUnique(byEndpoint[e][active][name]),
				})
		}
		for _, name := range slices.Sorted(maps.Keys(byEndpoint[e][standby])) {
			entry.StandbyPartitions = append(entry.StandbyPartitions,
				kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition{
					Topic: name, Partitions: member.SortedUnique(byEndpoint[e][standby][name]),
				})
		}
		all = append(all, entry)
	}

	return endpointCache{valid: true, epoch: endpointEpoch(all), entries: all}
}

// endpointEpoch returns a non-negative checksum of the entries, or 0 if the list is empty.
func endpointEpoch(all []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint) int32 {
	if len(all) == 0 {
		return 0
	}
	resp := kmsg.StreamsGroupHeartbeatResponse{PartitionsByUserEndpoint: all}
	return int32(crc32.ChecksumIEEE(resp.AppendTo(nil)) & math.MaxInt32)
}
