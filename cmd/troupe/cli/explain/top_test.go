package explain

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/protocol/lag"
)

// backlogSample has a group that consumes 200 offsets per second and commits every five seconds,
// while producers write 100 per second.
func backlogSample(second int64) sample {
	end, committed := 10_000+100*second, 1000*(second/5)
	onePartition := kadm.TopicDetail{Partitions: kadm.PartitionDetails{0: {}}}
	return sample{
		at:     time.Unix(1e9+second, 0),
		topics: kadm.TopicDetails{"a": onePartition, "b": onePartition},
		ends:   kadm.ListedOffsets{"a": {0: {Topic: "a", Offset: end}}, "b": {0: {Topic: "b"}}},
		groups: map[string][]adminclient.PartitionLag{
			"g": {{Topic: "a", Lag: lag.Partition{Committed: committed, End: end}}},
		},
	}
}

func checkRow(t *testing.T, row any, want string) {
	t.Helper()
	if got, err := json.Marshal(row); err != nil || string(got) != want {
		t.Errorf("got %s and error %v, want %s", got, err, want)
	}
}

func TestTopAveragesOverCommits(t *testing.T) {
	var meters offsetMeters
	var reports []topReport
	for second := range int64(60) {
		reports = append(reports, meters.observe(backlogSample(second), 1))
	}

	checkRow(t, reports[2].Topics, `[{"topic":"a","produced_per_second":null,"partitions":1,"leaderless":0}]`)
	checkRow(t, reports[2].Groups, `[{"group":"g","lag":10200,"consumed_per_second":null,"catch_up_time":null}]`)
	checkRow(t, reports[20].Groups, `[{"group":"g","lag":8000,"consumed_per_second":200,"catch_up_time":"1m20s"}]`)
	for _, report := range reports[15:] {
		checkRow(t, []*float64{report.Topics[0].ProducedPerSecond, report.Groups[0].ConsumedPerSecond}, "[100,200]")
	}

	outage := backlogSample(60)
	outage.ends["a"][0] = kadm.ListedOffset{Err: errors.New("no leader")}
	outage.groups["g"][0].Lag.End = lag.Unknown
	report := meters.observe(outage, 1)
	checkRow(t, report.Topics, `[{"topic":"a","produced_per_second":null,"partitions":1,"leaderless":1}]`)
	checkRow(t, report.Groups, `[{"group":"g","lag":null,"consumed_per_second":null,"catch_up_time":null}]`)
}

// franz-go omits the partitions whose request it cannot send.
func TestTopCountsUnlistedPartitionAsLeaderless(t *testing.T) {
	outage := backlogSample(0)
	delete(outage.ends, "b")
	checkRow(t, new(offsetMeters).observe(outage, 1).Topics,
		`[{"topic":"b","produced_per_second":null,"partitions":1,"leaderless":1}]`)
}

func TestTopLagExcludesDeletedRecords(t *testing.T) {
	trimmed := backlogSample(0)
	trimmed.groups["g"][0].Lag.Start = 9990
	checkRow(t, new(offsetMeters).observe(trimmed, 1).Groups[0].Lag, "10")
}

// Neither log grows, but the nodes report a throttled producer for b, and only a reader for a.
func TestTopDoesNotShowThrottledTopicAsIdle(t *testing.T) {
	var meters offsetMeters
	now := backlogSample(0)
	meters.observe(now, 2)

	now.at = now.at.Add(20 * time.Second)
	now.traffic = map[string][]traffic.Entry{
		"a": {{Rate: traffic.Counts[float64]{RecordsOut: 50}}},
		"b": {{Rate: traffic.Counts[float64]{RecordsIn: 20}}},
	}
	checkRow(t, meters.observe(now, 2).Topics,
		`[{"topic":"b","produced_per_second":null,"partitions":1,"leaderless":0},`+
			`{"topic":"a","produced_per_second":0,"partitions":1,"leaderless":0}]`)
}
