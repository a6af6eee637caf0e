package replicamgr

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Nodes 1 and 2 each send one partition to node 3. Node 1 has sent 10,000 bytes.
func TestThrottleRates(t *testing.T) {
	type configs = map[string]string
	const leader, follower = string(metadata.LeaderThrottle), string(metadata.FollowerThrottle)
	for name, test := range map[string]struct {
		topic configs
		all   string
		want  time.Duration
	}{
		"unlisted":        {configs{leader + "replicas": "1:1,10:1,0:11"}, "false", 0},
		"leader":          {configs{leader + "replicas": "1:2,0:1"}, "false", 2 * time.Second},
		"follower":        {configs{follower + "replicas": "0:3"}, "false", 10 * time.Second},
		"shared follower": {configs{follower + "replicas": "*"}, "false", 20 * time.Second},
		"all replicas":    {nil, "true", 20 * time.Second},
	} {
		image := &metadata.Image{
			NodeConfigs: map[metadata.NodeID]configs{
				1: {leader + "rate": "5000"}, 3: {follower + "rate": "1000"},
				metadata.DefaultNode: {"replication.throttle.all.enable": test.all},
			},
			Topics: map[string]*metadata.Topic{"t": {Configs: test.topic, Partitions: []*metadata.Partition{
				{Topic: "t", RaftGroup: 301, Replicas: []metadata.Replica{{Node: 1}, {ID: 7, Node: 3, Pending: true}}},
				{Topic: "t", RaftGroup: 302, Index: 1, Replicas: []metadata.Replica{{Node: 2}, {ID: 8, Node: 3, Pending: true}}},
			}}},
		}
		th := &throttle{
			self: 1, now: func() time.Time { return time.Unix(1, 0) }, image: func() *metadata.Image { return image },
			leaderOf: func(g storage.RaftGroupID) metadata.NodeID { return metadata.NodeID(g - 300) },
		}
		th.Charge(7, 10_000)
		if got := th.delay(7).Round(time.Second); got != test.want || th.Applies(7) != (test.want > 0) {
			t.Errorf("%s: got delay %v and Applies %t, want delay %v", name, got, th.Applies(7), test.want)
		}
		if image = (&metadata.Image{Topics: image.Topics}); !th.Admits(7) {
			t.Errorf("%s: still throttled after the rates were removed", name)
		}
	}
}
