package clusterhealth

import (
	"slices"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Nodes 1, 2 and 3 are in racks a, b and c. The partitions are on nodes [1 2 3], [2 3 1] and [3].
func TestLeaderRacksProblems(t *testing.T) {
	const (
		outside1 = "partitions are led outside their preferred racks (t-1), because "
		outside2 = "partitions are led outside their preferred racks (t-2), because "
	)

	for name, tc := range map[string]struct {
		racks, override string
		pinned, paused  bool
		want            []string
	}{
		"no preference":       {pinned: true},
		"about to be applied": {racks: "a,c"},
		"applied":             {racks: "a,b,c", pinned: true, paused: true},
		"no voter":            {racks: "a,b", want: []string{outside2 + noVoterInRacks}},
		"pinned":              {racks: "a,c", pinned: true, want: []string{outside1 + pinnedOutsideRacks}},
		"paused":              {racks: "a,c", paused: true, want: []string{outside1 + pausedOutsideRacks}},
		"unknown default":     {racks: "x", want: []string{`no node is in rack "x"; correct preferred.leader.racks`}},
		"unknown override": {override: "c,x", want: []string{
			"the preferred leader racks of t include a rack without nodes; correct troupe.preferred.leader.racks",
		}},
	} {
		c := newTestCluster(t)
		for id, rack := range map[metadata.NodeID]string{1: "a", 2: "b", 3: "c"} {
			c.Image.Nodes[id].Rack = rack
		}
		c.Image.NodeConfigs[metadata.DefaultNode] = map[string]string{
			configdef.DefaultLeaderRacks:   tc.racks,
			configdef.AutoReplicaRebalance: strconv.FormatBool(!tc.paused),
		}
		if tc.override != "" {
			c.Image.Topics["t"].Configs = map[string]string{configdef.TopicLeaderRacks: tc.override}
		}
		c.Image.Partition("t", 1).Pinned = tc.pinned

		health := c.Assess()

		var got []string
		for _, p := range health.Problems {
			if p.Kind == LeaderRacks {
				got = append(got, p.Reason)
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got problems %q, want %q", name, got, tc.want)
		}
		if !health.Healthy {
			t.Errorf("%s: the cluster is unhealthy, want healthy: %+v", name, health.Problems)
		}
	}
}
