package health

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestPlacementWarnings(t *testing.T) {
	c := newTestCluster(t)
	p := c.Image.Partition("t", 0)
	p.Replicas = p.Replicas[:2]
	c.Image.Nodes[3].StartedCordoned = true
	c.Image.NodeConfigs[metadata.DefaultNode] = map[string]string{"auto.replica.rebalance.enable": "false"}
	checkLines(t, c.problems(),
		"two-replicas -1 : partitions of t have two replicas and are unavailable while either is down; "+twoReplicasRemedy,
		"cordoned 3 : receives no new replicas (cordoned.log.dirs)",
		"rebalancing-paused -1 : automatic replica moves are paused (auto.replica.rebalance.enable=false); repairs continue")
	if !c.Assess().Healthy {
		t.Error("a warning made the cluster unhealthy")
	}
	if got := c.StopBlockers(1); len(got) != 1 || !strings.Contains(got[0], twoReplicasRemedy) {
		t.Errorf("got blockers %q, want one with the remedy", got)
	}
}

func TestThrottleIsReportedDuringMove(t *testing.T) {
	c := newTestCluster(t)
	c.Image.NodeConfigs[metadata.DefaultNode] = map[string]string{"leader.replication.throttled.rate": "1"}
	c.Image.Topics["t"].Configs = map[string]string{"leader.replication.throttled.replicas": "*"}
	checkLines(t, c.problems())
	c.Image.Partition("t", 0).Replicas[2].Pending = true
	if got := strings.Join(c.problems(), "\n"); !strings.Contains(got, "new replicas of t are throttled") {
		t.Errorf("got problems %q, want the throttle", got)
	}
}
