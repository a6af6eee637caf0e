package explain

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/protocol/lag"
)

// The diagnosis has no finding for a lag without pending records, so the summary must explain it.
func TestSummarizeLagWithoutPendingRecords(t *testing.T) {
	aborted := lag.Partition{End: 300, Next: lag.Next{Outcome: lag.NoRecord}}
	for name, c := range map[string]struct {
		other lag.Partition
		want  bool
	}{
		"caught up":   {lag.Partition{Committed: 5, End: 5}, true},
		"behind":      {lag.Partition{End: 5, Next: lag.Next{Outcome: lag.Found}}, false},
		"not read":    {lag.Partition{End: 5}, false},
		"unavailable": {lag.Partition{End: lag.Unknown}, false},
	} {
		got := summarizeLag([]adminclient.PartitionLag{{Lag: aborted}, {Lag: c.other}})
		if strings.Contains(got, "aborted records") != c.want {
			t.Errorf("%s: got %q, want a mention of aborted records: %t", name, got, c.want)
		}
	}
}

func TestLagNamesDeadLetterFailure(t *testing.T) {
	const failing, hung = diagnosis.Code(clusterhealth.DeadLettersFailing), diagnosis.NotCommitting
	for name, tc := range map[string]struct {
		partition, groups string // each letter of groups is a failing group
		consumerGroup     bool
		want              []diagnosis.Code
	}{
		"first group":     {partition: "t-0", groups: "g", want: []diagnosis.Code{failing}},
		"later group":     {partition: "t-0", groups: "abcdgh", want: []diagnosis.Code{failing}},
		"unlisted group":  {partition: "t-0", groups: "abcdeg", want: []diagnosis.Code{failing, hung}},
		"other groups":    {partition: "t-0", groups: "abcde", want: []diagnosis.Code{hung}},
		"other partition": {partition: "u-0", groups: "abcdef", want: []diagnosis.Code{hung}},
		"consumer group":  {partition: "t-0", groups: "abcdef", consumerGroup: true, want: []diagnosis.Code{hung}},
	} {
		var groups []clusterhealth.FailingGroup
		for _, letter := range tc.groups {
			groups = append(groups, clusterhealth.FailingGroup{Name: string(letter), Err: errors.New(`no topic "g"`)})
		}
		survey := newSurvey()
		survey.status.Problems = []adminapi.Problem{{
			Kind: string(failing), Node: 1, Partition: tc.partition, Reason: clusterhealth.DescribeFailingGroups(groups),
		}}

		g := diagnosis.Group{Name: "g", Share: !tc.consumerGroup, State: "Stable", Members: 1, Time: time.Unix(0, 0)}
		g.Partitions = []diagnosis.PartitionOffsets{{
			TopicPartition: diagnosis.TopicPartition{Topic: "t"}, Member: "m",
			Offsets: diagnosis.Offsets{Stable: 90, End: 90, Lag: 90},
		}}
		g.History = []diagnosis.Sample{g.Sample()}
		g.Time = g.Time.Add(diagnosis.MaxHistory)
		survey.addReportedCauses(&g)

		findings, _ := g.Diagnose()
		if !slices.EqualFunc(findings, tc.want, func(f Cause, code diagnosis.Code) bool { return f.Code == code }) {
			t.Errorf("%s: got %+v, want %v", name, findings, tc.want)
		}
	}
}
