package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestRepairCombinesCopiesOfSeveralReplicas(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.produce(10)
		c.damage(0, 1, 7)
		c.damage(1, 2, 4)
		c.damage(2, 4, 6)

		c.scrub(0)
		c.advance(repairWait)

		for _, r := range c.replicas {
			if got := c.damagedOffsets(r); !slices.Equal(got, []int{4}) {
				t.Errorf("node %d: got damaged offsets %v, want only 4, which has no copy", r.Node, got)
			}
		}
		c.requireProblem("corrupt-log", "offsets 4 to 4")
		c.trim(5)
		c.requireHealthy()
	})
}

func TestRepairNeverDiscardsFollowersAfterManyRepairs(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.produce(3)

		for range 1200 {
			c.damage(1, 1, 1)
			c.damage(2, 1, 1)
			c.scrub(1, 2)
			c.advance(20 * time.Millisecond)
		}

		c.requireHealthy()
	})
}

func TestRepairWaitsForDiskSpace(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.produce(10)
		for _, n := range []metadata.NodeID{1, 2} {
			c.fillDisk(n)
			c.damage(n, 3, 3)
		}

		c.scrub(1, 2)
		c.advance(repairWait)

		c.requireProblem("repair-waiting", "the disk is full")
		c.requireNoDestructiveAdvice()
		c.store(1).SetCapacity(0)
		c.store(2).SetCapacity(0)
		c.requireHealthy()
	})
}

func TestRepairWaitsForStoppedNode(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.produce(10)
		c.kill(2)
		c.damage(0, 3, 3)
		c.damage(1, 3, 3)

		c.scrub(0)
		c.advance(repairWait)

		c.requireProblem("repair-waiting", "node 2 is unreachable; start it")
		c.requireNoDestructiveAdvice()
		c.produce(1)

		// Only the protective checkpoint spares this restart the replay of the damaged entry.
		c.kill(0)
		c.Start(c.Machines[0])
		c.advance(repairWait)
		c.produce(1)

		c.Start(c.Machines[2])
		c.advance(repairWait)
		c.scrub(0, 1)
		c.requireHealthy()
	})
}

func TestRepairDiagnosisFollowsTheMembers(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.produce(10)
		for n := range metadata.NodeID(3) {
			c.damage(n, 3, 3)
		}
		c.scrub(0)
		c.advance(repairWait)
		c.requireProblem("corrupt-log", "offsets 3 to 3")

		c.Machines[2].Process.Paused = true
		c.advance(repairWait)
		c.requireProblem("repair-waiting", "node 2")
		c.requireNoDestructiveAdvice()

		c.resumeProcess(c.Machines[2].Process)
		c.advance(repairWait)
		c.requireProblem("corrupt-log", "offsets 3 to 3")
	})
}

func TestRepairOfReplicasThatCannotOpen(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.produce(10)
		for n := range metadata.NodeID(3) {
			c.kill(n)
			c.damage(n, int(n), int(n))
		}

		for _, m := range c.Members() {
			c.Start(m)
		}

		c.requireHealthy()
		c.produce(1)
	})
}

// A replica that must replay a deleted entry does not vote, so a second failure stops its
// partition.
func TestRebuildOfUnopenedReplicaWaitsForStoppedNode(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.produce(10)
		c.kill(1)
		c.damage(1, 3, 3)
		c.trim(8)
		c.kill(2)

		c.Start(c.Machines[1])
		c.advance(repairWait)

		c.requireProblem("leaderless", "start node 2 (down)")
		c.requireFindings("node-down", "repair-waiting")
		c.requireProblem("repair-waiting", "node 2 is unreachable; start it")
		c.requireNoDestructiveAdvice()
		c.Start(c.Machines[2])
		c.requireHealthy(1)
	})
}

func TestRebuildOfUnopenedReplicaSparesOnlyIntactCopy(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.produce(10)
		c.kill(1)
		c.damage(1, 3, 3)
		c.trim(6)
		c.damage(0, 7, 7)
		c.damage(2, 7, 7)

		// The check before the rebuild finds the other damage, and node 1 supplies the copy.
		c.Start(c.Machines[1])

		c.requireHealthy(1)
	})
}

func TestRepairExplainsFollowerThatCannotCatchUp(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.kill(2)
		c.produce(60) // more than the leader caches
		c.advance(repairWait)
		c.damage(0, 3, 3)
		c.damage(1, 3, 3)

		c.Start(c.Machines[2])
		c.advance(repairWait)

		c.requireFindings("corrupt-log")
	})
}
