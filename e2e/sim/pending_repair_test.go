package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// call runs f on the first running node, and waits for it.
func (c *partitionCluster) call(f func(*node.Node)) {
	p, done := c.RunningMachines()[0].Process, false
	c.RunInProcess(p, func() {
		world.Runtime{Process: p}.Go(func() {
			f(p.Node)
			done = true
		})
	})

	for !done && !c.Stopped {
		c.advance(10 * time.Millisecond)
	}
}

// requireLastCopyObjections checks which commands object that a node may have the last intact copy.
func (c *partitionCluster) requireLastCopyObjections(id metadata.NodeID, want string) {
	c.t.Helper()
	var got []string
	check := func(command string, results ...any) {
		if strings.Contains(fmt.Sprint(results...), testTopic+"-0: this node may have the last intact copy") {
			got = append(got, command)
		}
	}

	c.call(func(n *node.Node) {
		check("can-restart", n.StopBlockers(background, id))
		plan, _ := n.PlanReplacement(background, id) // fails for a running node
		check("replace", plan.Consequences)
		check("decommission", n.CheckDecommission(id))
	})
	if strings.Join(got, " ") != want {
		c.t.Errorf("node %d: got objections of %q, want %q", id, got, want)
	}
}

// restartUntilServing crashes the nodes together, and returns as soon as they all serve clients.
func (c *partitionCluster) restartUntilServing(nodes ...metadata.NodeID) {
	for _, n := range nodes {
		c.kill(n)
	}
	for _, n := range nodes {
		c.Start(c.Machines[n])
	}

	for _, n := range nodes {
		for !c.Machines[n].Process.Serving && !c.Stopped {
			c.advance(10 * time.Millisecond)
		}
	}
}

// strandOnlyCopy damages a record on nodes 0 and 1 while node 2 is down. Only node 0 reads it.
func (c *partitionCluster) strandOnlyCopy() {
	c.produce(10)
	c.kill(2)
	c.damage(0, 3, 3)
	c.damage(1, 3, 3)
	c.scrub(0)
	c.advance(repairWait)
}

func TestUnrepairableDamageSurvivesRestartsAndBlocksNone(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.produce(10)
		for n := range metadata.NodeID(3) {
			c.damage(n, 3, 3)
		}
		c.scrub(0)
		c.advance(repairWait)

		// Only the verification of the entire replica finds this damage.
		c.damage(1, 7, 7)
		c.restartUntilServing(0, 1, 2)
		c.requireProblem("repair-waiting", "damaged before the node restarted")
		c.advance(repairWait)

		c.requireProblem("corrupt-log", "offsets 3 to 3")
		if got := c.damagedOffsets(c.replicas[1]); len(got) != 1 {
			t.Errorf("node 1: got damaged offsets %v, want only 3", got)
		}
		for id := range metadata.NodeID(3) {
			c.call(func(n *node.Node) {
				if blockers := n.StopBlockers(background, id); len(blockers) > 0 {
					t.Errorf("node %d: got blockers %q, want none", id, blockers)
				}
			})
		}

		c.trim(5) // The new log start needs an intact term.
		c.restartUntilServing(0, 1, 2)
		c.requireHealthy()
	})
}

func TestLastIntactCopyBlocksRemovalOfStoppedNode(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.strandOnlyCopy()
		c.requireLastCopyObjections(2, "can-restart replace decommission")
		c.requireLastCopyObjections(1, "")

		c.restartUntilServing(0, 1)
		c.requireLastCopyObjections(2, "can-restart replace decommission")

		c.Start(c.Machines[2])
		c.requireHealthy()
		c.requireLastCopyObjections(2, "")
	})
}

func TestLastIntactCopyBlocksRemovalUntilRepairIsStored(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.strandOnlyCopy()
		c.fillDisk(0)
		c.fillDisk(1)
		c.Start(c.Machines[2])
		c.advance(repairWait)
		c.requireLastCopyObjections(2, "can-restart decommission")

		// The other damaged node knows of its own damage.
		c.kill(0)
		c.advance(repairWait)
		c.requireLastCopyObjections(2, "can-restart decommission")

		c.Start(c.Machines[0])
		c.store(0).SetCapacity(0)
		c.store(1).SetCapacity(0)
		c.requireHealthy()
		c.requireLastCopyObjections(2, "")
	})
}

func TestPendingRepairEndsWithAcceptedLoss(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.strandOnlyCopy()

		c.call(func(n *node.Node) {
			if err := n.Replace(background, node.ReplaceRequest{Node: 2}); err == nil {
				t.Error("the disk was replaced without accepting the loss")
			}
			if err := n.Replace(background, node.ReplaceRequest{Node: 2, AcceptDataLoss: true}); err != nil {
				t.Error(err)
			}
		})

		c.requireLastCopyObjections(2, "")
	})
}

func TestPendingRepairEndsWithTopicDeletedDuringDowntime(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.strandOnlyCopy()
		c.kill(0)
		c.fillDisk(1) // postpones its repair
		c.Start(c.Machines[2])
		c.advance(repairWait)

		c.store(1).SetCapacity(0)
		c.request(1, &kmsg.DeleteTopicsRequest{TimeoutMillis: 4000, TopicNames: []string{testTopic}})
		c.Start(c.Machines[0])
		c.advance(repairWait)

		if h := c.assessHealth(c.Machines[0].Process); !h.Healthy || c.partition() != nil {
			t.Errorf("got problems %+v and partition %v, want neither", h.Problems, c.partition())
		}
		c.requireLastCopyObjections(2, "")
	})
}
