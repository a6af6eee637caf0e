package handler

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// coordinatorPass runs a list request on the local coordinators of one kind, and records those that
// the response covers. See clusterinfo.CoverageTag.
type coordinatorPass[C coordination.StateMachine] struct {
	coordinators Coordinators[C]
	led          []int32 // partitions of the state topic
	isTagged     bool    // the client has requested the coverage
	coverage     clusterinfo.Coverage
}

// newCoordinatorPass returns a pass over the coordinators of stateTopic for a request with tags.
func newCoordinatorPass[C coordination.StateMachine](
	c Cluster, all Coordinators[C], stateTopic string, tags *kmsg.Tags,
) *coordinatorPass[C] {
	p := &coordinatorPass[C]{coordinators: all, led: all.LedPartitions(), isTagged: clusterinfo.HasCoverageTag(tags)}
	if !p.isTagged {
		return p
	}

	if t, missing := topicByName(c.Image(), stateTopic); missing == nil {
		p.coverage.Partitions = len(t.Partitions)
	}
	return p
}

// run calls either list or reject for each partition in p.led. A deposed leader would omit new
// entries, so a tagged request confirms the leadership in the coordinator's AfterCommitAll.
func (p *coordinatorPass[C]) run(list func(partition int32, now int64, coord C), reject func(*protocol.Error)) {
	for _, partition := range p.led {
		command := func(now int64, coord C) { list(partition, now, coord) }
		p.coordinators.DoAtPartition(partition, p.isTagged, command, reject)
	}
}

// cover records that the response has the entries of a partition. Calls must not overlap.
func (p *coordinatorPass[C]) cover(partition int32) {
	p.coverage.Listed = append(p.coverage.Listed, partition)
}

// tagResponse adds the coverage to a response's tags, if the client has requested it.
func (p *coordinatorPass[C]) tagResponse(tags *kmsg.Tags) {
	if p.isTagged {
		value, _ := json.Marshal(p.coverage) // All fields are encodable.
		tags.Set(clusterinfo.CoverageTag, value)
	}
}
