package troupetest_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The fourth node is a metadata learner, which must not count as under-replication.
func TestHealthyClusterNotUnderReplicated(t *testing.T) {
	t.Parallel()
	c := troupetest.Start(t, troupetest.Nodes(4), troupetest.Topic("orders", 4))
	var underReplicated []node.ReplicaStats
	leaders := 0
	polltest.Eventually(t, "the cluster is healthy", func(context.Context) error {
		underReplicated, leaders = nil, 0
		for id := 1; id <= 4; id++ {
			for _, r := range hooks.Node(c.Broker(id)).Observe(t.Context()).Replicas {
				if !r.Status.Established {
					continue
				}
				if leaders++; r.Status.InSync < r.Wanted {
					underReplicated = append(underReplicated, r)
				}
			}
		}
		if leaders >= 5 && len(underReplicated) == 0 {
			return nil
		}
		return fmt.Errorf("%d partitions have leaders, want at least 5; under-replicated: %+v", leaders, underReplicated)
	})
}

// Surviving nodes stay ready even though some partitions lost quorum.
func TestReadinessAfterLosingTwoNodes(t *testing.T) {
	t.Parallel()
	c := troupetest.Start(t, troupetest.Nodes(5), troupetest.Topic("orders", 20))
	c.Kill(1)
	c.Kill(2)
	leaderless, reasons := 0, map[int]error{}
	polltest.Eventually(t, "the surviving nodes are ready", func(context.Context) error {
		leaderless = 0
		clear(reasons)
		for id := 3; id <= 5; id++ {
			leaderless += hooks.Node(c.Broker(id)).Status().Leaderless
			if err := c.Broker(id).CheckReady(); err != nil {
				reasons[id] = err
			}
		}
		if leaderless > 0 && len(reasons) == 0 {
			return nil
		}
		return fmt.Errorf("got %d leaderless replicas and readiness errors %v, want leaderless replicas and no errors",
			leaderless, reasons)
	})
}

// A node stays ready when a partition is leaderless because one peer is down and the other
// quarantined its replica.
func TestReadinessWithQuarantinedPeerReplica(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	produce(t, c.Client(), "t", 0, 10)
	c.AwaitCaughtUp("t")
	c.Kill(1)
	c.CorruptTail(1, "t", 0)
	c.Kill(2)
	c.Restart(1)
	var corrupt, healthy node.Status
	var reason error
	polltest.Eventually(t, "the healthy node is ready", func(context.Context) error {
		corrupt, healthy = hooks.Node(c.Broker(1)).Status(), hooks.Node(c.Broker(3)).Status()
		reason = c.Broker(3).CheckReady()
		if corrupt.Quarantined == 1 && healthy.Leaderless == 1 && reason == nil {
			return nil
		}
		return fmt.Errorf("healthy node is not ready: %v\n%+v\nnode with corrupt replica:\n%+v",
			reason, healthy, corrupt)
	})
}
