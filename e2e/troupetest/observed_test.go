package troupetest_test

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// soon looks until a condition holds.
func soon(t *testing.T, holds func() bool) bool {
	for deadline := time.Now().Add(30 * time.Second); !holds(); <-time.After(20 * time.Millisecond) {
		if time.Now().After(deadline) || t.Context().Err() != nil {
			return false
		}
	}
	return true
}

// The fourth node of a cluster learns the metadata and has no vote in it.
func TestNothingLacksReplicasInAHealthyCluster(t *testing.T) {
	t.Parallel()
	c := troupetest.Start(t, troupetest.Nodes(4), troupetest.Topic("orders", 4))
	var lacking []node.ReplicaReading
	leaders := 0
	healthy := soon(t, func() bool {
		lacking, leaders = nil, 0
		for id := 1; id <= 4; id++ {
			for _, r := range c.Broker(id).Node().Observe(t.Context()).Replicas {
				if !r.Standing.Established {
					continue
				}
				if leaders++; r.Standing.InSync < r.Wanted {
					lacking = append(lacking, r)
				}
			}
		}
		return leaders >= 5 && len(lacking) == 0
	})
	if !healthy {
		t.Errorf("%d partitions are led, and these lack replicas: %+v", leaders, lacking)
	}
}

// What two dead nodes have taken with them is no reason to send nobody to the others.
func TestSurvivorsAreReady(t *testing.T) {
	t.Parallel()
	c := troupetest.Start(t, troupetest.Nodes(5), troupetest.Topic("orders", 20))
	c.Kill(1)
	c.Kill(2)
	leaderless, reasons := 0, map[int]error{}
	if !soon(t, func() bool {
		leaderless = 0
		clear(reasons)
		for id := 3; id <= 5; id++ {
			leaderless += c.Broker(id).Node().Status().Leaderless
			if err := c.Broker(id).CheckReady(); err != nil {
				reasons[id] = err
			}
		}
		return leaderless > 0 && len(reasons) == 0
	}) {
		t.Errorf("%d replicas have no leader, and nodes are not ready: %v", leaderless, reasons)
	}
}

// Nor is a damaged replica that is kept, as another node is down: the third has nobody to elect.
func TestANodeIsReadyThatLacksTheReplicasOfOthers(t *testing.T) {
	t.Parallel()
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	produce(t, c.Client(), "t", 0, 10)
	c.AwaitInSync("t", 3)
	c.Kill(1)
	c.CorruptTail(1, "t", 0)
	c.Kill(2)
	c.Restart(1)
	var damaged, whole node.Status
	var reason error
	if !soon(t, func() bool {
		damaged, whole = c.Broker(1).Node().Status(), c.Broker(3).Node().Status()
		reason = c.Broker(3).CheckReady()
		return damaged.Quarantined == 1 && whole.Leaderless == 1 && reason == nil
	}) {
		t.Errorf("the node is not ready: %v\n%+v\nbeside\n%+v", reason, whole, damaged)
	}
}
