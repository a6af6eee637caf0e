package broker_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeLogDirs tells of the partitions that are asked for and are there, each once and in order;
// of all for null.
func TestLogDirsTellWhatIsAskedFor(t *testing.T) {
	_, client := shown(t)
	for _, name := range []string{"c", "a", "b"} {
		topic(t, client, name, 2, nil)
	}
	type asked = []kmsg.DescribeLogDirsRequestTopic
	for _, one := range []struct {
		asked asked
		want  []string
	}{
		{nil, []string{"a-0", "a-1", "b-0", "b-1", "c-0", "c-1"}},
		{asked{}, nil},
		{asked{{Topic: "c", Partitions: []int32{1, 7, 1, -1}}, {Topic: "none", Partitions: []int32{0}}, {Topic: "b"}, {Topic: "a", Partitions: []int32{1}}, {Topic: "a", Partitions: []int32{0}}},
			[]string{"a-0", "a-1", "c-1"}},
	} {
		resp, err := client.Broker(1).RetriableRequest(t.Context(), &kmsg.DescribeLogDirsRequest{Topics: one.asked})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, told := range resp.(*kmsg.DescribeLogDirsResponse).Dirs[0].Topics {
			for _, p := range told.Partitions {
				got = append(got, fmt.Sprintf("%s-%d", told.Topic, p.Partition))
			}
		}
		if !slices.Equal(got, one.want) {
			t.Errorf("asked for %v it tells of %v, want %v", one.asked, got, one.want)
		}
	}
}
