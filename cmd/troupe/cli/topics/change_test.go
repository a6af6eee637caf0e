package topics

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func TestDeletionOfOfflineTieredTopicRequiresConfirmation(t *testing.T) {
	details := kadm.TopicDetails{
		"online":  {Topic: "online", Partitions: kadm.PartitionDetails{0: {Leader: 0}}},
		"offline": {Topic: "offline", Partitions: kadm.PartitionDetails{0: {Leader: 1}, 1: {Partition: 1, Leader: -1}}},
	}
	if got := offlineTopics(details); !slices.Equal(got, []string{"offline"}) {
		t.Errorf("offline topics = %v", got)
	}
	tiered := func(value string) []kadm.Config { return []kadm.Config{{Key: "remote.storage.enable", Value: &value}} }
	for _, c := range []kadm.ResourceConfig{
		{Name: "local", Configs: tiered("false")}, {Name: "tiered", Configs: tiered("true")},
		{Name: "unknown", Err: kerr.TopicAuthorizationFailed},
	} {
		if err := rejectTieredTopics(kadm.ResourceConfigs{c}); (err == nil) != (c.Name == "local") {
			t.Errorf("topic %s: error = %v", c.Name, err)
		}
	}
}

func TestCountOffsetsIsUnknownWithUnavailablePartition(t *testing.T) {
	d := kadm.TopicDetail{Topic: "t", Partitions: kadm.PartitionDetails{0: {}, 1: {}}}
	starts := kadm.ListedOffsets{"t": {0: {Offset: 1}, 1: {Offset: 2}}}
	for _, c := range []struct {
		ends map[int32]kadm.ListedOffset
		want string
	}{
		{map[int32]kadm.ListedOffset{0: {Offset: 11}, 1: {Offset: 7}}, "15"},
		{map[int32]kadm.ListedOffset{0: {Offset: 11}, 1: {Err: kerr.LeaderNotAvailable}}, "-"},
		{map[int32]kadm.ListedOffset{0: {Offset: 11}}, "-"},
	} {
		bounds := adminclient.Bounds{Starts: starts, Ends: kadm.ListedOffsets{"t": c.ends}}
		if got := cli.FormatCell(countOffsets(d, bounds)); got != c.want {
			t.Errorf("ends %v: got %s offsets, want %s", c.ends, got, c.want)
		}
	}
}
