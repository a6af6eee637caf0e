package handler

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// longGroup is an id that each record of its group repeats.
var longGroup = strings.Repeat("g", offsets.MaxGroupIDBytes)

// committing commits an offset of longGroup for t-0, so many times.
func committing(times int) *kmsg.OffsetCommitRequest {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group, r.Generation = 8, longGroup, -1
	r.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, times)}}
	return r
}

// withAnOffset is a coordinator at which that was committed once.
func withAnOffset() *group.Coordinator {
	coord := group.New(group.Config{Offsets: offsets.Config{MaxWriteBytes: 1 << 16}}, nil)
	coord.Commit(1, committing(1), twoPartitions, func(kmsg.Response) {})
	coord.Committed(1, len(coord.TakeWrites()))
	return coord
}

func twoPartitions(string) ([16]byte, int) { return [16]byte{1}, 2 }

// An offset is told with kilobytes of its client's: once, however often a request names it.
func TestAnOffsetIsToldOnce(t *testing.T) {
	topic := &metadata.Topic{Name: "t", ID: metadata.TopicID{1}, Partitions: make([]*metadata.Partition, 2)}
	cluster := &fakeCluster{machine: metadata.NewMachine()}
	cluster.Image().Topics["t"], cluster.Image().ByID[topic.ID] = topic, topic
	for version, named := range map[int16]kmsg.OffsetFetchRequestGroupTopic{8: {Topic: "t"}, 10: {TopicID: topic.ID}} {
		r := kmsg.NewPtrOffsetFetchRequest()
		r.Version, named.Partitions = version, []int32{0, 1, 0}
		for _, id := range []string{longGroup, "other", longGroup} {
			r.Groups = append(r.Groups, kmsg.OffsetFetchRequestGroup{Group: id, Topics: slices.Repeat([]kmsg.OffsetFetchRequestGroupTopic{named}, 100)})
		}
		told := make(map[string]int)
		for _, g := range answer[*kmsg.OffsetFetchResponse](t, cluster, func(call *Call) {
			call.groups = one{core: withAnOffset()}
			offsetFetch(call)
		}, r).Groups {
			for _, topic := range g.Topics {
				told[g.Group] += len(topic.Partitions)
			}
		}
		if told[longGroup] != 2 || told["other"] != 2 {
			t.Errorf("version %d: of 2 offsets each, %d and %d are told", version, told[longGroup], told["other"])
		}
	}
}

// Four bytes name a partition, and a kilobyte in the log deletes its offset.
func TestAnOffsetIsDeletedOnce(t *testing.T) {
	coord, r := withAnOffset(), kmsg.NewPtrOffsetDeleteRequest()
	named := kmsg.OffsetDeleteRequestTopic{Topic: "t", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1000)}
	r.Group, r.Topics = longGroup, []kmsg.OffsetDeleteRequestTopic{named, named}
	coord.DeleteOffsets(r, func(kmsg.Response) {})
	records := 0
	for _, w := range coord.TakeWrites() {
		records += len(w.Records)
	}
	if records != 1 || coord.HasOffsets(longGroup) {
		t.Errorf("%d records are written; offsets are left: %t", records, coord.HasOffsets(longGroup))
	}
}

// Of a commit that is too large no more records are made than it takes to know that.
func TestACommitThatIsTooLargeCostsLittle(t *testing.T) {
	const times = 20_000
	coord, r, code := withAnOffset(), committing(times), int16(0)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	coord.Commit(1, r, twoPartitions, func(r kmsg.Response) { code = r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode })
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / times; code != kerr.InvalidCommitOffsetSize.Code || each > offsets.MaxGroupIDBytes/2 {
		t.Errorf("%v, after %d bytes for each partition", kerr.ErrorForCode(code), each)
	}
}
