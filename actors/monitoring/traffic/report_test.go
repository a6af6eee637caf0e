package traffic

import (
	"strings"
	"testing"
	"time"
)

func TestMergeRanksAcrossNodes(t *testing.T) {
	entry := func(principal string, rate float64) Entry {
		return Entry{Key: Key{Principal: principal}, Rate: Counts[float64]{BytesIn: rate}}
	}
	got := Request{Query: Query{By: ByPrincipal, Limit: 1}}.Merge([]NodeReport{
		{Entries: []Entry{entry("User:a", 3), entry("User:spread", 2), entry(Others, 9)}},
		{Entries: []Entry{entry("User:b", 3), entry("User:spread", 2)}},
	}, []int32{3}, nil)

	if e := got.Entries; len(e) != 2 || e[0].Principal != "User:spread" || e[1].Rate.BytesIn != 15 {
		t.Errorf("got %+v, want User:spread and the sum of the rest", e)
	}
	if err := got.Err(); err == nil || !strings.Contains(err.Error(), "node 3") {
		t.Errorf("got error %v, want one that names node 3", err)
	}
}

func TestMergeCountsOneReplicaPerPartition(t *testing.T) {
	reports := []NodeReport{
		{Topics: []NodeTopic{{Topic: "t", Replicas: []ReplicaSize{{0, 10, 20}, {1, 5, Unknown}}}}},
		{Topics: []NodeTopic{{Topic: "t", Replicas: []ReplicaSize{{1, 7, 30}}}}},
	}

	for partitions, want := range map[int][2]int64{1: {10, 20}, 2: {17, 50}, 3: {Unknown, Unknown}} {
		request := Request{Query: Query{Usage: true}, Topics: []string{"t"}}
		got := request.Merge(reports, nil, func(string) int { return partitions }).Usage("t")
		if [2]int64{got.Bytes, got.FullBytes} != want {
			t.Errorf("%d partitions: got %+v, want %v", partitions, got, want)
		}
	}
}

func TestLastWriteIsUnknownAfterUnseenGrowth(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	for name, c := range map[string]struct {
		nodes []NodeTopic
		want  time.Time
	}{
		"never":           {[]NodeTopic{{}}, time.Time{}},
		"previous leader": {[]NodeTopic{{LastWrite: at(1000)}, {LastGrowth: at(1001)}}, at(1000)},
		"no write known":  {[]NodeTopic{{LastGrowth: at(1000)}}, time.Time{}},
		"lost in a crash": {[]NodeTopic{{LastWrite: at(1000), LastGrowth: at(9000)}}, time.Time{}},
	} {
		if got := mergeTopic("t", 0, c.nodes).LastWrite; !got.Equal(c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}

	unknown, old := TopicUsage{LastGrowth: at(9000)}, TopicUsage{LastWrite: at(1000)}
	if CompareTopics("last-write", old, unknown) >= 0 {
		t.Error("a topic that has grown recently ranks as abandoned")
	}
}
