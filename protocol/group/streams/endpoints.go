package streams

import (
	"cmp"
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// endpoints tell members where the others can be asked for the state of their tasks (interactive
// queries). epoch is another one when all is; clients say which one they know.
type endpoints struct {
	fresh bool
	epoch int32
	all   []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint
}

// endpoint is where the members of a process can be asked.
type endpoint struct {
	host string
	port uint16
}

// byTopic are partitions of topics.
type byTopic map[string][]int32

// locate finds out anew where tasks are, if that may have changed.
func (g *group) locate(topics offsets.TopicLookup) {
	if g.where.fresh {
		return
	}
	reads := make(map[string][]string)
	for i := range g.shape.Subtopologies {
		reads[g.shape.Subtopologies[i].SubtopologyID] = topology.Sources(&g.shape.Subtopologies[i])
	}
	at := make(map[endpoint]*[2]byTopic)
	for _, m := range g.members {
		if m.endpoint == nil {
			continue
		}
		e := endpoint{m.endpoint.Host, m.endpoint.Port}
		if at[e] == nil {
			at[e] = &[2]byTopic{{}, {}}
		}
		for role, s := range m.assigned {
			role = min(role, standby) // of a warm-up task there is a copy, too
			for _, t := range s {
				for _, name := range reads[t.of] {
					if _, n := topics(name); int(t.index) < n {
						at[e][role][name] = append(at[e][role][name], t.index)
					}
				}
			}
		}
	}
	g.where = found(at)
}

// found makes of endpoints what members are told.
func found(at map[endpoint]*[2]byTopic) endpoints {
	all := []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{}
	inOrder := func(a, b endpoint) int { return cmp.Or(cmp.Compare(a.host, b.host), cmp.Compare(a.port, b.port)) }
	for _, e := range slices.SortedFunc(maps.Keys(at), inOrder) {
		one := kmsg.NewStreamsGroupHeartbeatResponsePartitionsByUserEndpoint()
		one.UserEndpoint = kmsg.Endpoint{Host: e.host, Port: e.port}
		for _, name := range slices.Sorted(maps.Keys(at[e][active])) {
			one.ActivePartitions = append(one.ActivePartitions,
				kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition{Topic: name, Partitions: sortedNumbers(at[e][active][name])})
		}
		for _, name := range slices.Sorted(maps.Keys(at[e][standby])) {
			one.StandbyPartitions = append(one.StandbyPartitions,
				kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition{Topic: name, Partitions: sortedNumbers(at[e][standby][name])})
		}
		all = append(all, one)
	}
	return endpoints{fresh: true, epoch: epochOf(all), all: all}
}

// epochOf stands for what members are told of endpoints.
func epochOf(all []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint) int32 {
	if len(all) == 0 {
		return 0
	}
	told := kmsg.StreamsGroupHeartbeatResponse{PartitionsByUserEndpoint: all}
	return int32(crc32.ChecksumIEEE(told.AppendTo(nil)) & math.MaxInt32)
}

func sortedNumbers(all []int32) []int32 {
	slices.Sort(all)
	return slices.Compact(all)
}
