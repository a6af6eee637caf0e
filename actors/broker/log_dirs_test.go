package broker_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeLogDirs returns each requested, existing partition once, in order. A null topic list
// selects all partitions.
func TestDescribeLogDirsFiltersPartitions(t *testing.T) {
	_, client := startConsoleBroker(t)
	for _, name := range []string{"c", "a", "b"} {
		createTopic(t, client, name, 2, nil)
	}
	type requested = []kmsg.DescribeLogDirsRequestTopic
	for _, tc := range []struct {
		requested requested
		want      []string
	}{
		{nil, []string{"a-0", "a-1", "b-0", "b-1", "c-0", "c-1"}},
		{requested{}, nil},
		{requested{
			{Topic: "c", Partitions: []int32{1, 7, 1, -1}}, {Topic: "none", Partitions: []int32{0}}, {Topic: "b"},
			{Topic: "a", Partitions: []int32{1}}, {Topic: "a", Partitions: []int32{0}},
		},
			[]string{"a-0", "a-1", "c-1"}},
	} {
		resp, err := client.Broker(1).RetriableRequest(t.Context(), &kmsg.DescribeLogDirsRequest{Topics: tc.requested})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, topic := range resp.(*kmsg.DescribeLogDirsResponse).Dirs[0].Topics {
			for _, p := range topic.Partitions {
				got = append(got, fmt.Sprintf("%s-%d", topic.Topic, p.Partition))
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("request %v: got %v, want %v", tc.requested, got, tc.want)
		}
	}
}
