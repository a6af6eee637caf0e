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
