package clusterhealth

import (
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestAssessFindings(t *testing.T) {
	raftGroup := newTestCluster(t).Image.Partition("t", 0).RaftGroup
	for name, tc := range map[string]struct {
		down   []metadata.NodeID
		report Report
		want   []string
	}{
		"healthy":           {},
		"minority":          {down: []metadata.NodeID{2, 3}, want: []string{"quorum-lost-or-isolated"}},
		"only replica down": {down: []metadata.NodeID{3}, want: []string{"node-down", "partition-offline"}},
		"transaction is independent of a failed node": {
			[]metadata.NodeID{2}, Report{Blockers: []Blocker{{RaftGroup: raftGroup}}},
			[]string{"node-down", "open-transaction"},
		},
		"blocked rebalance": {report: Report{Blockers: []Blocker{{}}}, want: []string{"rebalancing"}},
		"disk low": {
			report: Report{Conditions: []Condition{{Kind: DiskLow, Detail: "x"}}}, want: []string{"disk-low"},
		},
		"impaired": {report: Report{Conditions: []Condition{{Kind: NodeImpaired}}}, want: []string{"node-impaired"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestCluster(t)
			s.Self, s.Reports[1] = 1, tc.report
			for _, id := range tc.down {
				s.kill(id)
			}
			var got []string
			for _, f := range s.Assess().Findings {
				got = append(got, string(f.Code))
			}
			checkLines(t, got, tc.want...)
		})
	}
}
