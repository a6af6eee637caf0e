package group

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

func TestPositionsIncludeStreamsSourcesThatExist(t *testing.T) {
	s := newScript()
	s.partitionCounts["in"] = 2
	s.streamsHeartbeat(t, newStreamsJoinRequest("a"), 0)
	for count, want := range []bool{false, false, true} {
		s.partitionCounts["in"] = count
		got := s.coordinator.Positions(s.lookupTopic, topicNameFromID)[0].Offsets
		if slices.Contains(got, offsets.PartitionOffset{Topic: "in", Partition: 1, Offset: -1}) != want {
			t.Errorf("with %d partitions: got %v, want partition 1 listed = %t", count, got, want)
		}
	}
}

// A topic that the members have left must not raise the alert for deleted offsets.
func TestPositionsMarkLeftTopics(t *testing.T) {
	s := newScript()
	s.partitionCounts["in"], s.partitionCounts["old"] = 2, 1
	s.streamsHeartbeat(t, newStreamsJoinRequest("a"), 0)
	for _, topic := range []string{"in", "old"} {
		id, _ := s.lookupTopic(topic)
		if err := s.coordinator.RestoreOffsets(0, "g", topic, id, []offsets.RestoredOffset{{Offset: 5}}); err != nil {
			t.Fatal(err)
		}
	}

	got := s.coordinator.Positions(s.lookupTopic, topicNameFromID)[0].Offsets[:2]
	want := []offsets.PartitionOffset{{Topic: "in", Offset: 5}, {Topic: "old", Offset: 5, Left: true}}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
