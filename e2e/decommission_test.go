package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// workload runs producers and a consumer group during a cluster operation.
type workload struct {
	c         *cluster.Cluster
	topic     string
	rec       *history.Recorder
	producers *load.Producers
	group     *load.Group
	unwatch   func()
}

// startWorkload creates a topic with six partitions and three replicas, and starts clients on it.
func startWorkload(t *testing.T, c *cluster.Cluster, topic string) *workload {
	t.Helper()
	c.CreateTopic(topic, 6, 3)
	w := &workload{c: c, topic: topic, rec: history.NewRecorder()}
	w.producers = load.Start(t, c, w.rec, load.Config{Topic: topic, Partitions: 6, Producers: 2})
	w.group = startStableGroup(t, c, w.rec, topic)
	w.unwatch = load.Watch(t, c, w.rec, topic)
	w.producers.Wait(100, polltest.HangTimeout)
	w.group.Wait(100, polltest.HangTimeout)
	return w
}

// finish stops the workload and checks for client errors and lost records.
func (w *workload) finish(t *testing.T) {
	t.Helper()
	w.producers.Wait(50, polltest.HangTimeout)
	w.producers.StopClean(polltest.HangTimeout)
	w.group.WaitAll(w.rec, polltest.HangTimeout)
	w.group.Stop()

	for _, err := range w.group.Errs() {
		t.Errorf("consumer error: %v", err)
	}

	w.unwatch()
	gap, _ := w.rec.History().LongestAckGap()
	t.Logf("longest time without an acknowledgement %s", gap)
	load.Check(t, w.c, w.rec, w.topic)
}

// Decommissioning a dead node rebuilds its replicas from the survivors and removes it. The node
// cannot rejoin with its old identity.
func TestDecommissionDeadNode(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 4)
	skipUnlessTroupe(t, c)
	w := startWorkload(t, c, "buried")
	waitBalanced(t, c.Node(1), 1, 2, 3, 4)

	dead := c.Node(4)
	dead.Kill()
	// Retry, because the dead node may have been the metadata leader.
	polltest.Eventually(t, "decommission of node 4 is accepted", func(context.Context) error {
		if out, code := runAdminCommand(t, c.Node(1), "cluster", "decommission", "4", "--yes"); code != 0 {
			return fmt.Errorf("exit code %d: %s", code, out)
		}
		return nil
	})
	seen, _ := watchDecommission(t, c.Node(1), 4)
	t.Logf("observed partition counts while node 4 drained: %v", seen)

	waitBalanced(t, c.Node(1), 1, 2, 3)
	waitHealthy(t, c.Node(1))
	for _, n := range clusterHealth(t, c.Node(1)).Nodes {
		if n.Replicas < 6 {
			t.Errorf("after removing node 4: node %d has %d replicas, want at least 6", n.ID, n.Replicas)
		}
		if !n.MetadataVoter {
			t.Errorf("after removing node 4: node %d is not a metadata voter: %+v", n.ID, n)
		}
	}

	dead.Start()
	code, out := dead.WaitExit(polltest.HangTimeout)
	if code != 1 {
		t.Errorf("removed node 4 exited with code %d, want 1:\n%s", code, out)
	}
	if want := "under its old identity"; !strings.Contains(out, want) {
		t.Errorf("want %q in the output of removed node 4:\n%s", want, out)
	}

	w.finish(t)
}

// Cancelling a partial decommission restores the node's share of replicas and leaders.
func TestDecommissionCancelled(t *testing.T) {
	longtest.Require(t)

	c := startCluster(t, 4)
	skipUnlessTroupe(t, c)
	w := startWorkload(t, c, "kept")
	c.CreateTopic("many", 42, 3) // Exceed the concurrent move limit so that a partial state is observable.
	waitBalanced(t, c.Node(1), 1, 2, 3, 4)

	// There is nothing to cancel yet.
	out, code := runAdminCommand(t, c.Node(1), "cluster", "decommission", "2", "--cancel")
	if code != 1 {
		t.Errorf("cancel without a decommission: got exit code %d, want 1: %s", code, out)
	}
	if want := "is not being decommissioned"; !strings.Contains(out, want) {
		t.Errorf("cancel without a decommission: got output %q, want %q", out, want)
	}

	// Cancel after some replicas have left node 2.
	before := c.Node(2).Pid()
	if out, code := runAdminCommand(t, c.Node(1), "cluster", "decommission", "2", "--yes"); code != 0 {
		t.Fatalf("decommission exited with code %d, want 0: %s", code, out)
	}
	remaining, initial := waitPartlyDrained(t, c.Node(1), 2)
	if out, code := runAdminCommand(t, c.Node(1), "cluster", "decommission", "2", "--cancel"); code != 0 {
		t.Fatalf("cancel exited with code %d, want 0: %s", code, out)
	}
	t.Logf("cancelled when node 2 had %d of %d partitions left", remaining, initial)

	// Node 2 regains its share without a restart.
	waitBalanced(t, c.Node(1), 1, 2, 3, 4)
	polltest.Eventually(t, "node 2 leads again", func(ctx context.Context) error {
		h, err := c.Node(1).Health(ctx)
		if err != nil {
			return err
		}

		const minLeaders = 48/4 - 1 // 48 partitions on 4 nodes
		at := slices.IndexFunc(h.Nodes, func(n adminapi.NodeHealth) bool { return n.ID == 2 })
		switch {
		case at < 0:
			return fmt.Errorf("node 2 is not listed in %+v", h.Nodes)
		case h.Nodes[at].State != "active":
			return fmt.Errorf("node 2 is %s, want active", h.Nodes[at].State)
		case h.Nodes[at].Leaders < minLeaders:
			return fmt.Errorf("node 2 leads %d partitions, want at least %d", h.Nodes[at].Leaders, minLeaders)
		}
		return nil
	})

	if got := c.Node(2).Pid(); got != before {
		t.Errorf("node 2 was restarted: got process %d, want %d", got, before)
	}
	if !c.Node(2).Running() {
		t.Error("node 2 exited, want it to be running")
	}
	w.finish(t)
}

// waitPartlyDrained waits until at least a quarter of a node's partitions have moved. It returns
// the current and highest observed counts.
func waitPartlyDrained(t *testing.T, observer *cluster.Node, id int32) (remaining, initial int) {
	t.Helper()
	polltest.Eventually(t, fmt.Sprintf("node %d is partly drained", id),
		func(ctx context.Context) error {
			body, err := observer.Get(ctx, "/admin/moves")
			if err != nil {
				return err
			}
			var s adminapi.Moves
			if err := json.Unmarshal(body, &s); err != nil {
				return err
			}

			at := slices.IndexFunc(s.Nodes, func(n adminapi.NodeLoad) bool { return n.ID == id })
			if at < 0 {
				t.Fatalf("node %d was already removed: %+v", id, s.Nodes)
			}
			if d := s.Nodes[at].Drain; d != nil {
				initial = max(initial, d.RemainingPartitions)
				remaining = d.RemainingPartitions
			}
			if initial == 0 || remaining > initial*3/4 {
				return fmt.Errorf("%d of %d partitions remain", remaining, initial)
			}
			return nil
		})
	return remaining, initial
}
