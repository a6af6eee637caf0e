package clusterhealth

import (
	"fmt"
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

// Partition t-2 has one replica, and t-0 has three.
func TestPermanentlyMissingReplicasAreReported(t *testing.T) {
	const warning = "too-few-replicas -1 : fewer replicas than min.insync.replicas or the rest of the topic: " +
		"t-2 (1 of %d); add replicas with: troupe topic move TOPIC --replicas N"
	c := newTestCluster(t)
	checkLines(t, c.problems())
	c.Image.Partition("t", 2).TargetVoters = 1
	checkLines(t, c.problems(), fmt.Sprintf(warning, 3))

	c = newTestCluster(t)
	c.Image.Topics["t"].Settings().MinInSync = 2
	checkLines(t, c.problems(), fmt.Sprintf(warning, 2))
	c.Image.Nodes[2].State, c.Image.Nodes[3].State = metadata.Draining, metadata.Draining
	if got := assessReplicaCounts(c.Image); got != nil {
		t.Errorf("got %v, although no node could host another replica", got)
	}
}
