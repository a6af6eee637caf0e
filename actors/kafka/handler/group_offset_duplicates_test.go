package handler

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// longGroup is a group ID of maximum length. Every record of the group contains it.
var longGroup = strings.Repeat("g", offsets.MaxGroupIDBytes)

// repeatedCommitRequest returns an offset commit for longGroup that lists t-0 the given number of
// times.
func repeatedCommitRequest(times int) *kmsg.OffsetCommitRequest {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group, r.Generation = 8, longGroup, -1
	r.Topics = []kmsg.OffsetCommitRequestTopic{
		{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, times)},
	}
	return r
}

// newCoordinatorWithOffset returns a coordinator in which longGroup has an offset for t-0.
func newCoordinatorWithOffset() *group.Coordinator {
	coord := group.New(group.Config{Offsets: offsets.Config{MaxWriteBytes: 1 << 16}}, nil)
	coord.Commit(1, repeatedCommitRequest(1), twoPartitions, func(kmsg.Response) {})
	coord.Committed(1, len(coord.TakeWrites()))
	return coord
}

func twoPartitions(string) ([16]byte, int) { return [16]byte{1}, 2 }

// An offset can carry kilobytes of metadata, so it is returned once even if requested repeatedly.
func TestOffsetFetchDeduplicatesPartitions(t *testing.T) {
	topic := &metadata.Topic{Name: "t", ID: metadata.TopicID{1}, Partitions: make([]*metadata.Partition, 2)}
	cluster := &fakeCluster{machine: metadata.NewMachine()}
	cluster.Image().Topics["t"], cluster.Image().ByID[topic.ID] = topic, topic
	for version, entry := range map[int16]kmsg.OffsetFetchRequestGroupTopic{8: {Topic: "t"}, 10: {TopicID: topic.ID}} {
		r := kmsg.NewPtrOffsetFetchRequest()
		r.Version, entry.Partitions = version, []int32{0, 1, 0}
		for _, id := range []string{longGroup, "other", longGroup} {
			r.Groups = append(r.Groups, kmsg.OffsetFetchRequestGroup{
				Group: id, Topics: slices.Repeat([]kmsg.OffsetFetchRequestGroupTopic{entry}, 100),
			})
		}
		returned := make(map[string]int)
		for _, g := range callHandler[*kmsg.OffsetFetchResponse](t, cluster, func(call *Call) {
			call.groups = singleCoordinator{coord: newCoordinatorWithOffset()}
			offsetFetch(call)
		}, r).Groups {
			for _, topic := range g.Topics {
				returned[g.Group] += len(topic.Partitions)
			}
		}
		if returned[longGroup] != 2 || returned["other"] != 2 {
			t.Errorf("version %d: got %d and %d offsets, want 2 per group",
				version, returned[longGroup], returned["other"])
		}
	}
}

// A duplicate partition costs four request bytes, but its tombstone would add a kilobyte to the
// log.
func TestOffsetDeleteDeduplicatesPartitions(t *testing.T) {
	coord, r := newCoordinatorWithOffset(), kmsg.NewPtrOffsetDeleteRequest()
	entry := kmsg.OffsetDeleteRequestTopic{Topic: "t", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1000)}
	r.Group, r.Topics = longGroup, []kmsg.OffsetDeleteRequestTopic{entry, entry}
	coord.DeleteOffsets(r, twoPartitions, func(kmsg.Response) {})
	records := 0
	for _, w := range coord.TakeWrites() {
		records += len(w.Records)
	}
	if records != 1 || coord.HasOffsets(longGroup) {
		t.Errorf("got %d records written, offsets remaining %t; want 1, false", records, coord.HasOffsets(longGroup))
	}
}

// Encoding stops as soon as a commit exceeds the size limit.
func TestOversizedOffsetCommitAllocations(t *testing.T) {
	const times = 20_000
	coord, r, code := newCoordinatorWithOffset(), repeatedCommitRequest(times), int16(0)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	coord.Commit(1, r, twoPartitions, func(r kmsg.Response) {
		code = r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	})
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / times; code != kerr.InvalidCommitOffsetSize.Code ||
		each > offsets.MaxGroupIDBytes/2 {
		t.Errorf("got %v with %d bytes allocated per partition, want an early INVALID_COMMIT_OFFSET_SIZE",
			kerr.ErrorForCode(code), each)
	}
}
