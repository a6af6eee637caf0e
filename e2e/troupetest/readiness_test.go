package troupetest_test

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// eventually reports whether condition becomes true within 30 seconds.
func eventually(t *testing.T, condition func() bool) bool {
	for deadline := time.Now().Add(30 * time.Second); !condition(); <-time.After(20 * time.Millisecond) {
		if time.Now().After(deadline) || t.Context().Err() != nil {
			return false
		}
	}
	return true
}

// The fourth node is a metadata learner, which must not count as under-replication.
func TestHealthyClusterNotUnderReplicated(t *testing.T) {
	t.Parallel()
	c := troupetest.Start(t, troupetest.Nodes(4), troupetest.Topic("orders", 4))
	var underReplicated []node.ReplicaStats
	leaders := 0
	healthy := eventually(t, func() bool {
		underReplicated, leaders = nil, 0
		for id := 1; id <= 4; id++ {
			for _, r := range c.Broker(id).Node().Observe(t.Context()).Replicas {
				if !r.Status.Established {
					continue
				}
				if leaders++; r.Status.InSync < r.Wanted {
					underReplicated = append(underReplicated, r)
				}
			}
		}
		return leaders >= 5 && len(underReplicated) == 0
	})
	if !healthy {
		t.Errorf("%d partitions have leaders, want at least 5; under-replicated: %+v", leaders, underReplicated)
	}
}

// Surviving nodes stay ready even though some partitions lost quorum.
func TestReadinessAfterLosingTwoNodes(t *testing.T) {
	t.Parallel()
	c := troupetest.Start(t, troupetest.Nodes(5), troupetest.Topic("orders", 20))
	c.Kill(1)
	c.Kill(2)
	leaderless, reasons := 0, map[int]error{}
	if !eventually(t, func() bool {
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
		t.Errorf("got %d leaderless replicas and readiness errors %v, want leaderless replicas and no errors",
			leaderless, reasons)
	}
}

// A node stays ready when a partition is leaderless because one peer is down and the other
// quarantined its replica.
func TestReadinessWithQuarantinedPeerReplica(t *testing.T) {
	t.Parallel()
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	produce(t, c.Client(), "t", 0, 10)
	c.AwaitInSync("t", 3)
	c.Kill(1)
	c.CorruptTail(1, "t", 0)
	c.Kill(2)
	c.Restart(1)
	var corrupt, healthy node.Status
	var reason error
	if !eventually(t, func() bool {
		corrupt, healthy = c.Broker(1).Node().Status(), c.Broker(3).Node().Status()
		reason = c.Broker(3).CheckReady()
		return corrupt.Quarantined == 1 && healthy.Leaderless == 1 && reason == nil
	}) {
		t.Errorf("healthy node is not ready: %v\n%+v\nnode with corrupt replica:\n%+v", reason, healthy, corrupt)
	}
}
