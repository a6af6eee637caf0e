package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// `troupe cluster replace --yes` prompts only if its plan lists a loss, so the plan must include
// acknowledged changes that have not reached the queried node yet.
func TestReplacementPlanOnLaggingNodeListsNewTopic(t *testing.T) {
	c := inprocess.Start(t, troupetest.Nodes(3))
	leader := awaitMetaLeader(t, c, 1)
	lagging := leader%3 + 1
	stopped := lagging%3 + 1
	c.DelayPeerTraffic(leader, lagging, 200*time.Millisecond)
	c.Stop(stopped)

	// The command returns before the lagging node learns of the commit.
	create := &metadata.CreateTopic{
		Name: "single", ID: metadata.TopicID{1}, Placement: [][]metadata.NodeID{{metadata.NodeID(stopped)}},
	}
	ctx := polltest.Context(t)
	if err := hooks.Node(c.Broker(leader)).SubmitAdminCommand(ctx, metadata.Command{CreateTopic: create}); err != nil {
		t.Fatalf("create the topic: %v", err)
	}

	plan, err := hooks.Node(c.Broker(lagging)).PlanReplacement(ctx, metadata.NodeID(stopped))
	if err != nil {
		t.Fatalf("plan the replacement of node %d on node %d: %v", stopped, lagging, err)
	}

	const want = "single-0: its only replica is on this node"
	if got := strings.Join(plan.Consequences, "; "); !strings.Contains(got, want) {
		t.Errorf("got consequences %q, want %q", got, want)
	}
}

func TestMovesWaitForNewMetadataLeader(t *testing.T) {
	c := inprocess.Start(t, troupetest.Nodes(3))
	leader := awaitMetaLeader(t, c, 1)
	follower := leader%3 + 1
	awaitMetaLeader(t, c, follower)

	c.Kill(leader)
	status, err := hooks.Node(c.Broker(follower)).Cluster(polltest.Context(t))

	if err != nil || int(status.MetaLeader) == leader {
		t.Errorf("got leader %d and error %v, want a leader other than %d", status.MetaLeader, err, leader)
	}
}

// awaitMetaLeader returns the metadata leader according to the given node.
func awaitMetaLeader(t *testing.T, c *troupetest.Cluster, via int) (leader int) {
	t.Helper()
	polltest.Until(t, "the metadata has a leader", func() bool {
		leader = int(hooks.Node(c.Broker(via)).MetaLeader())
		return leader > 0
	})
	return leader
}

// checkReplacementRejected verifies that node via neither plans nor executes the replacement of a
// running node, even if the operator accepts data loss.
func checkReplacementRejected(t *testing.T, c *troupetest.Cluster, via, running int) {
	t.Helper()
	const want = "the node is running with that disk"
	ctx := polltest.Context(t)
	server := hooks.Node(c.Broker(via))
	id := metadata.NodeID(running)

	if _, err := server.PlanReplacement(ctx, id); !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("plan the replacement of node %d on node %d: got error %v, want %q", id, via, err, want)
	}

	err := server.Replace(ctx, node.ReplaceRequest{Node: id, AcceptDataLoss: true})
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Fatalf("replace node %d on node %d: got error %v, want %q", id, via, err, want)
	}
}

// With one node dead, replacing another node by mistake would leave no Raft group with a quorum.
func TestReplaceRejectsRunningNode(t *testing.T) {
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 1))
	leader := awaitMetaLeader(t, c, 1)
	follower := leader%3 + 1
	dead := follower%3 + 1
	c.Kill(dead)

	checkReplacementRejected(t, c, leader, follower)
	checkReplacementRejected(t, c, leader, leader)

	server := hooks.Node(c.Broker(leader))
	polltest.Eventually(t, "the dead node is replaced", func(ctx context.Context) error {
		return server.Replace(ctx, node.ReplaceRequest{Node: metadata.NodeID(dead)})
	})
	if got := server.Image().RetiredIncarnations; len(got) != 1 || got[metadata.NodeID(dead)] == nil {
		t.Errorf("got retired disks %v, want only that of node %d", got, dead)
	}
}

func TestReplaceRejectsNodeThatOnlyPeersReach(t *testing.T) {
	c := inprocess.Start(t, troupetest.Nodes(3))
	leader := awaitMetaLeader(t, c, 1)
	via := leader%3 + 1
	unreachable := via%3 + 1

	c.Partition(via, unreachable)

	checkReplacementRejected(t, c, via, unreachable)
}

// Two of five nodes are down, so the metadata has a quorum. A partition with replicas on both would
// depend on the return of the node that the operator did not name.
func TestReplaceRequiresAcceptanceWithSecondNodeDown(t *testing.T) {
	c := inprocess.Start(t, troupetest.Nodes(5))
	server := hooks.Node(c.Broker(1))
	create := &metadata.CreateTopic{Name: "t", ID: metadata.TopicID{1}, Placement: [][]metadata.NodeID{{1, 4, 5}}}
	if err := server.SubmitAdminCommand(polltest.Context(t), metadata.Command{CreateTopic: create}); err != nil {
		t.Fatalf("create the topic: %v", err)
	}
	c.Kill(4)
	c.Kill(5)

	polltest.Eventually(t, "the replacement is rejected", func(ctx context.Context) error {
		const want = "t-0: 1 of 3 voters remain up"
		plan, err := server.PlanReplacement(ctx, 4)
		if got := strings.Join(plan.Consequences, "; "); !strings.Contains(got, want) {
			return fmt.Errorf("got consequences %q (%v), want %q", got, err, want)
		}

		err = server.Replace(ctx, node.ReplaceRequest{Node: 4})
		if err == nil {
			t.Fatal("node 4 was replaced, although the operator did not accept data loss")
		}
		if !strings.Contains(err.Error(), "requires --accept-data-loss") {
			return err
		}
		return nil
	})

	polltest.Eventually(t, "the accepted replacement succeeds", func(ctx context.Context) error {
		return server.Replace(ctx, node.ReplaceRequest{Node: 4, AcceptDataLoss: true})
	})
	if got := server.Image().Nodes[4].State; got != metadata.Replacing {
		t.Errorf("got state %v for node 4, want %v", got, metadata.Replacing)
	}
}
