package topics

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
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
