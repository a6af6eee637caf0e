package e2e

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Leaders move to the preferred racks, stay there while one of their nodes is stopped, and return.
func TestLeadersStayInPreferredRacks(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startRackCluster(t, 0)
	c.CreateTopic("orders", 6, 3)

	out, err := c.Node(1).Troupe("config", "alter", "broker", "all", "--set", "preferred.leader.racks=a,c",
		"--brokers", c.Node(1).Addr())
	if err != nil {
		t.Fatalf("set the racks: %v: %s", err, out)
	}
	c.CreateTopicWithConfig("local", 2, 3, map[string]*string{"troupe.preferred.leader.racks": new("b")})

	waitLeaderCounts(c, "orders", map[int32]int{1: 3, 3: 3})
	waitLeaderCounts(c, "local", map[int32]int{2: 2})

	// An explicit election must agree with the racks.
	all := kadm.TopicsSet{}
	all.Add("orders", 0, 1, 2, 3, 4, 5)
	results, err := c.Admin().ElectLeaders(polltest.Context(t), kadm.ElectPreferredReplica, all)
	if err != nil {
		t.Fatalf("elect the preferred leaders: %v", err)
	}
	for partition, result := range results["orders"] {
		if result.Err != nil && !errors.Is(result.Err, kerr.ElectionNotNeeded) {
			t.Errorf("elect the leader of partition %d: %v", partition, result.Err)
		}
	}
	waitLeaderCounts(c, "orders", map[int32]int{1: 3, 3: 3})

	c.Node(1).Stop()
	waitLeaderCounts(c, "orders", map[int32]int{3: 6})

	c.Node(1).Restart()
	waitLeaderCounts(c, "orders", map[int32]int{1: 3, 3: 3})
}

func waitLeaderCounts(c *cluster.Cluster, topic string, want map[int32]int) {
	c.WaitTopic(topic, "leaders by node", func(m kmsg.MetadataResponseTopic) error {
		got := make(map[int32]int)
		for _, p := range m.Partitions {
			got[p.Leader]++
		}

		if !maps.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}
