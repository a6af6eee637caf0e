package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// singleCoordinator runs all group commands on coord, or rejects them if err is set.
type singleCoordinator struct {
	Groups
	coord *group.Coordinator
	err   *protocol.Error
}

func (c singleCoordinator) Do(_ string, do Command, failed func(*protocol.Error)) {
	if c.err != nil {
		failed(c.err)
		return
	}
	do(1, c.coord)
	c.coord.Committed(1, len(c.coord.TakeWrites()))
}

func (c singleCoordinator) DoLinearizable(id string, do Command, failed func(*protocol.Error)) {
	c.Do(id, do, failed)
}

// An unknown topic ID and an unknown partition return different errors.
func TestOffsetsOfUnknownTopicIDs(t *testing.T) {
	topic := &metadata.Topic{Name: "t", ID: metadata.TopicID{1}, Partitions: make([]*metadata.Partition, 2)}
	cluster := &fakeCluster{machine: metadata.NewMachine()}
	image := cluster.Image()
	image.Topics["t"], image.ByID[topic.ID] = topic, topic
	coord := group.New(group.Config{Offsets: offsets.Config{MaxMetadataBytes: 10}}, func() string { return "m" })
	for name, c := range map[string]struct {
		group   string
		refused *protocol.Error
		want    [3]*kerr.Error // valid partition, unknown partition, unknown topic ID
	}{
		"valid group": {"g", nil, [3]*kerr.Error{nil, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID}},
		"no group":    {"", nil, [3]*kerr.Error{kerr.InvalidGroupID, kerr.InvalidGroupID, kerr.UnknownTopicID}},
		"not the coordinator": {"g", protocol.Errorf(kerr.NotCoordinator, "no"),
			[3]*kerr.Error{kerr.NotCoordinator, kerr.NotCoordinator, kerr.UnknownTopicID}},
	} {
		r := kmsg.NewPtrOffsetCommitRequest()
		r.Version, r.Group, r.Generation = 10, c.group, -1
		for _, id := range []metadata.TopicID{topic.ID, {2}} {
			requested := kmsg.NewOffsetCommitRequestTopic()
			requested.TopicID = id
			for _, p := range []int32{0, 2} {
				partition := kmsg.NewOffsetCommitRequestTopicPartition()
				partition.Partition = p
				requested.Partitions = append(requested.Partitions, partition)
			}
			r.Topics = append(r.Topics, requested)
		}
		got := callHandler[*kmsg.OffsetCommitResponse](t, cluster, func(call *Call) {
			call.groups = singleCoordinator{coord: coord, err: c.refused}
			offsetCommit(call)
		}, r)
		known, unknown := got.Topics[0].Partitions, got.Topics[1].Partitions
		for i, code := range []int16{known[0].ErrorCode, known[1].ErrorCode, unknown[0].ErrorCode} {
			if err := kerr.TypedErrorForCode(code); err != c.want[i] {
				t.Errorf("%s: %v, want %v", name, err, c.want[i])
			}
		}
		if unknown[0].ErrorCode != unknown[1].ErrorCode {
			t.Errorf("%s: %v", name, unknown)
		}
	}
}

// Version 1 has no top-level error code, so each partition must carry the group error. Otherwise
// the consumer would reset its offsets.
func TestOffsetFetchLegacyGroupError(t *testing.T) {
	for version := int16(1); version < 8; version++ {
		r := kmsg.NewPtrOffsetFetchRequest()
		r.Version, r.Group = version, "g"
		r.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0, 3}}}
		got := callHandler[*kmsg.OffsetFetchResponse](t, &fakeCluster{machine: metadata.NewMachine()},
			func(call *Call) {
				call.groups = singleCoordinator{err: protocol.Errorf(kerr.NotCoordinator, "no")}
				offsetFetch(call)
			}, r)
		if version >= 2 {
			if got.ErrorCode != kerr.NotCoordinator.Code {
				t.Errorf("version %d: %+v", version, got)
			}
			continue
		}
		if len(got.Topics) != 1 || len(got.Topics[0].Partitions) != 2 {
			t.Fatalf("version %d: %+v", version, got)
		}
		for i, p := range got.Topics[0].Partitions {
			if p.Partition != r.Topics[0].Partitions[i] || p.ErrorCode != kerr.NotCoordinator.Code || p.Offset != -1 {
				t.Errorf("version %d: %+v", version, p)
			}
		}
	}
}
