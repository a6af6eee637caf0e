package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// clusterMoves returns the output of `troupe cluster moves --json` for n.
func clusterMoves(t *testing.T, n *cluster.Node) (s adminapi.Moves, err error) {
	t.Helper()
	out, code := runAdminCommand(t, n, "cluster", "moves", "--json")
	if code != 0 {
		return s, fmt.Errorf("cluster moves: got exit code %d, want 0:\n%s", code, out)
	}
	return s, json.Unmarshal([]byte(out), &s)
}

// waitBalanced waits until no reassignments are active or planned, and the nodes' replica and
// preferred leader counts differ by at most one.
func waitBalanced(t *testing.T, observer *cluster.Node, nodes ...int32) {
	t.Helper()
	polltest.Eventually(t, fmt.Sprintf("replicas and leaders spread over nodes %v", nodes),
		func(ctx context.Context) error {
			s, err := observer.Moves(ctx)
			if err != nil {
				return err
			}

			var ids []int32
			var replicas, leaders []int
			for _, n := range s.Nodes {
				ids = append(ids, n.ID)
				replicas = append(replicas, n.Replicas)
				leaders = append(leaders, n.PreferredLeaders)
			}

			switch {
			case len(s.Running)+len(s.Planned) > 0:
				return fmt.Errorf("got running moves %+v and %d planned moves, want none", s.Running, len(s.Planned))
			case !slices.Equal(slices.Sorted(slices.Values(ids)), slices.Sorted(slices.Values(nodes))):
				return fmt.Errorf("got nodes %v, want %v", ids, nodes)
			}
			return checkEvenPlacement(ids, replicas, leaders)
		})
}

// checkEvenPlacement returns an error if the replica or preferred leader counts of the nodes differ
// by more than one.
func checkEvenPlacement(nodes []int32, replicas, leaders []int) error {
	if slices.Max(replicas)-slices.Min(replicas) > 1 {
		return fmt.Errorf("nodes %v host %v replicas, want a difference of at most 1", nodes, replicas)
	}
	if slices.Max(leaders)-slices.Min(leaders) > 1 {
		return fmt.Errorf("nodes %v are preferred for %v partitions, want a difference of at most 1", nodes, leaders)
	}
	return nil
}

// checkNodeExit waits until n exits, and returns an error unless it exited with wantCode and
// printed wantText.
func checkNodeExit(n *cluster.Node, wantCode int, wantText string) error {
	code, out := n.WaitExit(polltest.HangTimeout)
	return checkExitAndOutput(out, code, wantCode, wantText)
}

// Under client load, a fourth node joins and receives replicas, and another node is decommissioned
// with visible progress. The removed node exits and cannot rejoin with its old data.
func TestAddAndDecommissionNodes(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3)
	skipUnlessTroupe(t, c)
	c.CreateTopic("moved", 6, 3)

	rec := history.NewRecorder()
	producers := load.Start(t, c, rec, load.Config{
		Topic: "moved", Partitions: 6, Producers: 2, Interval: 100 * time.Millisecond, Burst: 50,
		Linger: time.Millisecond,
	})
	group := load.StartGroup(t, c, rec, load.GroupConfig{Group: "moved", Topic: "moved", Members: 2})
	unwatch := load.Watch(t, c, rec, "moved")
	producers.Wait(500, polltest.HangTimeout)

	fourth := c.Add()
	fourth.Join(c.Node(1))
	fourth.Start()
	c.WaitReady()
	waitBalanced(t, c.Node(1), 1, 2, 3, 4)

	leaving := c.Node(2)
	requested := time.Now()
	requireAdminSuccess(t, c.Node(1), "cluster", "decommission", "2", "--yes")
	requestDuration := time.Since(requested)

	seen, longestGap := watchDecommission(t, c.Node(1), 2)
	t.Logf("observed partition counts while node 2 drained: %v", seen)

	// The whole drain can fit between two samples of a stalled observer.
	const maxGap = 250 * time.Millisecond
	stalled := max(requestDuration, longestGap) > maxGap

	// The call of LatencyBound also makes the latency suite run this test alone.
	assumesIdleMachine := polltest.LatencyBound(maxGap) == maxGap
	mustSeeProgress := !stalled || assumesIdleMachine
	if mustSeeProgress {
		if len(seen) < 2 {
			t.Errorf("got partition counts %v, want at least two progress updates", seen)
		} else if seen[0] < 2 {
			t.Errorf("got partition counts %v, want the first to be at least 2", seen)
		}
	}

	// The drained node exits, and the others share its replicas.
	if err := checkNodeExit(leaving, 0, "removed from the cluster"); err != nil {
		t.Fatalf("decommissioned node 2: %v", err)
	}
	waitBalanced(t, c.Node(1), 1, 3, 4)
	polltest.Eventually(t, "the CLI reports the finished moves", func(context.Context) error {
		s, err := clusterMoves(t, c.Node(1))
		switch {
		case err != nil:
			return err
		case len(s.Nodes) != 3:
			return fmt.Errorf("got nodes %+v, want 3", s.Nodes)
		case len(s.Running)+len(s.Planned) > 0:
			return fmt.Errorf("got running moves %+v and planned moves %+v, want none", s.Running, s.Planned)
		}
		return nil
	})

	leaving.Start()
	if err := checkNodeExit(leaving, 1, "under its old identity"); err != nil {
		t.Errorf("removed node 2 after a restart: %v", err)
	}

	producers.StopClean(polltest.HangTimeout)
	group.WaitAll(rec, polltest.HangTimeout)
	group.Stop()
	unwatch()
	gap, _ := rec.History().LongestAckGap()
	t.Logf("longest time without an acknowledgement %s", gap)
	load.Check(t, c, rec, "moved")
}

// Under client load, a cluster grows from three to four to six nodes and shrinks to three. Every
// topic is balanced at each size, and no acknowledged record is lost.
func TestResizeBalancesEveryTopic(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3)
	skipUnlessTroupe(t, c)
	c.CreateTopic("busy", 6, 3)
	c.CreateTopic("idle", 7, 3)
	c.CreateTopic("small", 2, 3)

	rec := history.NewRecorder()
	producers := load.Start(t, c, rec, load.Config{
		Topic: "busy", Partitions: 6, Producers: 2, Interval: 5 * time.Millisecond, Linger: backgroundLinger,
	})
	producers.Wait(200, polltest.HangTimeout)
	waitTopicsBalanced(t, c, 1, 2, 3)

	for _, nodes := range [][]int32{{1, 2, 3, 4}, {1, 2, 3, 4, 5, 6}} {
		for len(c.Nodes) < len(nodes) {
			n := c.Add()
			n.Join(c.Node(1))
			n.Start()
		}
		c.WaitReady()
		waitTopicsBalanced(t, c, nodes...)
	}

	for _, id := range []int32{2, 3, 4} {
		requireAdminSuccess(t, c.Node(1), "cluster", "decommission", fmt.Sprint(id), "--yes")
		watchDecommission(t, c.Node(1), id)
		c.Node(id).WaitExit(polltest.HangTimeout)
	}
	waitTopicsBalanced(t, c, 1, 5, 6)

	producers.StopClean(polltest.HangTimeout)
	load.Check(t, c, rec, "busy")
}

// waitTopicsBalanced extends waitBalanced to the replica and preferred leader counts of each topic.
func waitTopicsBalanced(t *testing.T, c *cluster.Cluster, nodes ...int32) {
	t.Helper()
	observer := c.Node(nodes[0])
	waitBalanced(t, observer, nodes...)

	polltest.Eventually(t, "every topic is balanced", func(ctx context.Context) error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, observer.Broker())
		if err != nil {
			return err
		}

		for _, topic := range resp.Topics {
			replicas, leaders := make([]int, len(nodes)), make([]int, len(nodes))
			for _, p := range topic.Partitions {
				for i, id := range nodes {
					position := slices.Index(p.Replicas, id)
					if position >= 0 {
						replicas[i]++
					}
					if position == 0 {
						leaders[i]++
					}
				}
			}

			if err := checkEvenPlacement(nodes, replicas, leaders); err != nil {
				return fmt.Errorf("topic %s: %w", *topic.Topic, err)
			}
		}
		return nil
	})
}

// watchDecommission waits until node id is removed and returns the observed sequence of its
// remaining partition counts, and the longest time between two samples.
func watchDecommission(t *testing.T, observer *cluster.Node, id int32) (left []int, longestGap time.Duration) {
	t.Helper()

	sampled := time.Now()
	polltest.Eventually(t, fmt.Sprintf("node %d is removed", id), func(ctx context.Context) error {
		s, err := observer.Moves(ctx) // The CLI is too slow to observe a short drain.
		if err != nil {
			return err
		}
		longestGap = max(longestGap, time.Since(sampled))
		sampled = time.Now()

		at := slices.IndexFunc(s.Nodes, func(n adminapi.NodeLoad) bool { return n.ID == id })
		if at < 0 {
			return nil
		}
		if d := s.Nodes[at].Drain; d != nil && (len(left) == 0 || left[len(left)-1] != d.RemainingPartitions) {
			left = append(left, d.RemainingPartitions)
		}
		return fmt.Errorf("the node is still listed, with drain %+v and moves %+v", s.Nodes[at].Drain, s.Running)
	})
	return left, longestGap
}

// After `troupe cluster replace`, a node rejoins with an empty disk and rebuilds its replicas.
// Invalid membership operations have no effect and report a remedy.
func TestReplaceNodeWithLostDisk(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3)
	skipUnlessTroupe(t, c)
	c.CreateTopic("kept", 3, 3)
	rec := history.NewRecorder()
	producers := load.Start(t, c, rec, load.Config{Topic: "kept", Partitions: 3, Producers: 2})
	producers.Wait(200, polltest.HangTimeout)

	out, code := runAdminCommand(t, c.Node(1), "cluster", "decommission", "3", "--yes")
	if err := checkExitAndOutput(out, code, 1, "add a node first"); err != nil {
		t.Errorf("decommission below the replication factor: %v", err)
	}

	duplicate := c.Add()
	duplicate.Join(c.Node(1))
	duplicate.Args("--node.id=2")
	duplicate.Start()
	if err := checkNodeExit(duplicate, 1, "node id 2 is taken"); err != nil {
		t.Errorf("node with a duplicate ID: %v", err)
	}

	// An empty disk is accepted only after the operator declares the old one lost.
	third := c.Node(3)
	third.Kill()
	if err := os.RemoveAll(third.Data()); err != nil {
		t.Fatal(err)
	}
	third.Start()
	if err := checkNodeExit(third, 1, "troupe cluster replace 3"); err != nil {
		t.Fatalf("node with an empty disk: %v", err)
	}

	requireAdminSuccess(t, c.Node(1), "cluster", "replace", "3", "--yes")
	third.Start()
	c.WaitReady()
	waitBalanced(t, c.Node(1), 1, 2, 3)

	producers.StopClean(polltest.HangTimeout)
	load.Check(t, c, rec, "kept")
}

// All nodes of a grown cluster restart at new addresses. The metadata quorum needs an added node,
// so no address can be registered until the nodes have found each other.
func TestAddedNodesFollowAddressChange(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 1, cluster.NoVerify())
	skipUnlessTroupe(t, c)
	for range 2 {
		n := c.Add()
		n.Join(c.Node(1))
		n.Start()
	}
	c.WaitReady()
	polltest.Eventually(t, "the added nodes are metadata voters", func(context.Context) error {
		if out, code := runAdminCommand(t, c.Node(1), "cluster", "can-restart", "1"); code != 0 {
			return fmt.Errorf("can-restart: got exit code %d, want 0:\n%s", code, out)
		}
		return nil
	})

	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes[:3] {
		n.Ports = c.Add().Ports // The new node only reserves the ports.
	}
	for _, n := range c.Nodes[:3] {
		n.Start()
	}

	c.WaitReady()
	waitBalanced(t, c.Node(3), 1, 2, 3)
}

// A node with data from one cluster cannot join a different cluster.
func TestJoinRejectsNodeFromOtherCluster(t *testing.T) {
	t.Parallel()

	target := startCluster(t, 1)
	other := startCluster(t, 1, cluster.NoVerify())
	skipUnlessTroupe(t, target)

	foreignNode := other.Node(1)
	foreignNode.Stop()
	foreignNode.Join(target.Node(1))
	foreignNode.Start()

	if err := checkNodeExit(foreignNode, 1, "belongs to another cluster"); err != nil {
		t.Fatalf("node with the data of another cluster: %v", err)
	}
}
