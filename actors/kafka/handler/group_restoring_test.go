package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestOffsetsAreUnavailableDuringRestore(t *testing.T) {
	current := &limitedCluster{newFakeCluster(t, 3), 1000}
	stale, id := newStaleCluster(current), metadata.TopicID{9}
	current.mustSubmit(t, metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: "r", ID: id, Placement: singleNodePlacement(1, 1), RestoredFrom: "point/topic",
	}})
	coord := group.New(group.Config{Offsets: offsets.Config{MaxMetadataBytes: 10}}, func() string { return "m" })
	with := func(handle func(*Call)) func(*Call) {
		return func(c *Call) {
			c.groups = singleCoordinator{coord: coord}
			handle(c)
		}
	}
	restoreOffset := func(name string) {
		_ = coord.RestoreOffsets(1, name, "r", id, []offsets.RestoredOffset{{Offset: 400}})
		coord.Committed(1, len(coord.TakeWrites()))
	}
	commit := func(name, topic string) error {
		r := &kmsg.OffsetCommitRequest{Version: 8, Group: name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7}}},
		}}
		got := callHandler[*kmsg.OffsetCommitResponse](t, current, with(offsetCommit), r)
		return kerr.ErrorForCode(got.Topics[0].Partitions[0].ErrorCode)
	}
	// fetch requests all offsets if topic is empty.
	fetch := func(c Cluster, version int16, name, topic string) (int64, error) {
		r := &kmsg.OffsetFetchRequest{Version: version, Group: name, RequireStable: version == 7}
		if topic != "" {
			r.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}
		}
		got := callHandler[*kmsg.OffsetFetchResponse](t, c, with(offsetFetch), r)
		if len(got.Topics) == 0 {
			return -1, kerr.ErrorForCode(got.ErrorCode)
		}
		return got.Topics[0].Partitions[0].Offset, kerr.ErrorForCode(got.Topics[0].Partitions[0].ErrorCode)
	}
	restoreOffset("restored")
	if err := commit("other", "t"); err != nil {
		t.Fatalf("commit for an available topic: %v", err)
	}
	if err := commit("restored", "r"); err != kerr.CoordinatorLoadInProgress {
		t.Errorf("commit during the restore: got %v", err)
	}
	for _, c := range []struct {
		node         Cluster
		version      int16
		group, topic string
		want         error
	}{
		{stale, 6, "pending", "r", kerr.CoordinatorLoadInProgress},
		{current, 1, "pending", "r", kerr.CoordinatorLoadInProgress},
		{current, 6, "restored", "r", kerr.CoordinatorLoadInProgress},
		{current, 7, "pending", "r", kerr.UnstableOffsetCommit},
		{current, 6, "pending", "", kerr.CoordinatorLoadInProgress},
		{current, 7, "restored", "", kerr.CoordinatorLoadInProgress},
		{current, 6, "restored", "t", nil},
		{current, 6, "restored", "missing", nil},
		{current, 6, "other", "", nil},
	} {
		if _, err := fetch(c.node, c.version, c.group, c.topic); err != c.want {
			t.Errorf("v%d, group %q, topic %q: got %v, want %v", c.version, c.group, c.topic, err, c.want)
		}
	}
	current.mustSubmit(t, metadata.Command{FinishRestore: &metadata.FinishRestore{Topics: []metadata.TopicID{id}}})
	for _, topic := range []string{"r", ""} {
		if got, err := fetch(current, 7, "restored", topic); got != 400 || err != nil {
			t.Errorf("topic %q after the restore: got offset %d (%v), want 400", topic, got, err)
		}
	}
}
