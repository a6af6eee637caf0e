package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// runAdminCommand runs troupe against a node's HTTP API and returns the combined output and exit
// code.
func runAdminCommand(t *testing.T, n *cluster.Node, args ...string) (string, int) {
	t.Helper()

	bin, err := cluster.Binary()
	if err != nil {
		t.Fatalf("find the binary for troupe %s: %v", strings.Join(args, " "), err)
	}

	cmd := exec.CommandContext(polltest.Context(t), bin,
		append(args, fmt.Sprintf("--address=127.0.0.1:%d", n.Ports.Metrics))...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatalf("node %d: troupe %s: %v", n.ID, strings.Join(args, " "), err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// clusterHealth returns n's view of the cluster. It starts no process, so polling it is cheap.
func clusterHealth(t *testing.T, n *cluster.Node) adminapi.ClusterStatus {
	t.Helper()

	health, err := n.Health(t.Context())
	if err != nil {
		t.Fatalf("read the cluster status from node %d: %v", n.ID, err)
	}
	return health
}

// clusterHealthFromCLI returns the output of `troupe cluster status --json` for n.
func clusterHealthFromCLI(t *testing.T, n *cluster.Node) adminapi.ClusterStatus {
	t.Helper()
	out, _ := runAdminCommand(t, n, "cluster", "status", "--json")
	var c adminapi.ClusterStatus
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&c); err != nil {
		t.Fatalf("decode the cluster status from node %d: %v in %s", n.ID, err, out)
	}
	return c
}

func waitHealthy(t *testing.T, n *cluster.Node) {
	t.Helper()
	polltest.Eventually(t, "a healthy cluster", func(context.Context) error {
		if c := clusterHealth(t, n); !c.Healthy {
			return fmt.Errorf("got problems %+v, want none", c.Problems)
		}
		return nil
	})
}

// waitSafeToRestart polls observer until `troupe cluster can-restart` succeeds for n.
func waitSafeToRestart(t *testing.T, observer, n *cluster.Node) {
	t.Helper()
	polltest.Eventually(t, fmt.Sprintf("node %d can be stopped", n.ID), func(context.Context) error {
		if out, code := runAdminCommand(t, observer, "cluster", "can-restart", fmt.Sprint(n.ID)); code != 0 {
			return fmt.Errorf("can-restart: got exit code %d, want 0:\n%s", code, out)
		}
		return nil
	})
}

// checkExitAndOutput returns an error unless a command exited with wantCode and printed wantText.
func checkExitAndOutput(out string, code, wantCode int, wantText string) error {
	if code != wantCode {
		return fmt.Errorf("got exit code %d, want %d:\n%s", code, wantCode, out)
	}
	if !strings.Contains(out, wantText) {
		return fmt.Errorf("got output without %q:\n%s", wantText, out)
	}
	return nil
}

// requireAdminSuccess is like runAdminCommand, but stops the test if the command fails.
func requireAdminSuccess(t *testing.T, n *cluster.Node, args ...string) {
	t.Helper()
	out, code := runAdminCommand(t, n, args...)
	if code != 0 {
		t.Fatalf("troupe %s on node %d: got exit code %d, want 0:\n%s", strings.Join(args, " "), n.ID, code, out)
	}
}

// A rolling restart gated by can-restart causes no producer or consumer errors after client
// retries.
func TestRollingRestart(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3)
	skipUnlessTroupe(t, c)
	for _, topic := range []string{"rolled", "rolled.plain"} {
		c.CreateTopic(topic, 3, 3)
	}

	rec := history.NewRecorder()
	linger := longtest.Size(2*backgroundLinger, 0)
	producers := load.Start(t, c, rec, load.Config{Topic: "rolled", Partitions: 3, Producers: 2, Linger: linger})
	plain := load.Start(t, c, rec, load.Config{
		Topic: "rolled.plain", Partitions: 3, NonIdempotent: true, Linger: linger,
	})
	group := startStableGroup(t, c, rec, "rolled")
	unwatch := load.Watch(t, c, rec, "rolled")
	producers.Wait(100, polltest.HangTimeout)
	group.Wait(100, polltest.HangTimeout)

	for _, n := range c.Nodes {
		waitSafeToRestart(t, c.Node(n.ID%3+1), n)
		stopWithin(t, n, polltest.LatencyBound(10*time.Second))
		checkLeadershipDrain(t, n, polltest.LatencyBound(5*time.Second), polltest.LatencyBound(7500*time.Millisecond))
		n.Restart()
		producers.Wait(50, polltest.HangTimeout)
	}

	c.WaitInSync("rolled")
	producers.StopClean(polltest.HangTimeout)
	plain.StopClean(polltest.HangTimeout)
	group.WaitAll(rec, polltest.HangTimeout)
	group.Stop()

	for _, err := range group.Errs() {
		t.Errorf("consumer error: %v", err)
	}
	unwatch()

	gap, from := rec.History().LongestAckGap()
	t.Logf("longest time without an acknowledgement %s, from %s", gap, from.Format("15:04:05.000"))
	load.Check(t, c, rec, "rolled", "rolled.plain")
}

var drainSummaryPattern = regexp.MustCompile(
	`leadership drain finished.* transferred=(\d+) max_duration=(\S+) elapsed=(\S+) remaining=(\d+)`)

// checkLeadershipDrain checks the drain summary of a stopped node. Every leadership must be
// transferred. A transfer normally takes well under 100 ms; the limits allow one election timeout.
func checkLeadershipDrain(t *testing.T, n *cluster.Node, maxTransfer, maxDrain time.Duration) {
	t.Helper()

	found := n.LastLogMatch(drainSummaryPattern)
	if found == nil {
		t.Errorf("node %d logged no leadership drain summary:\n%s", n.ID, n.Tail(20))
		return
	}
	transferred, slowest, elapsed, remaining := found[1], found[2], found[3], found[4]
	t.Logf("node %d transferred %s leaderships in %s (slowest %s)", n.ID, transferred, elapsed, slowest)

	if transferred == "0" {
		t.Errorf("node %d transferred no leaderships, want at least one", n.ID)
	}
	if remaining != "0" {
		t.Errorf("node %d has %s remaining leaderships, want 0", n.ID, remaining)
	}

	checkDuration := func(description, text string, limit time.Duration) {
		t.Helper()
		took, err := time.ParseDuration(text)
		if err != nil {
			t.Errorf("node %d: parse the duration of %s: %v", n.ID, description, err)
		} else if took > limit {
			t.Errorf("node %d: %s took %s, want at most %s", n.ID, description, took, limit)
		}
	}
	checkDuration("the slowest transfer", slowest, maxTransfer)
	checkDuration("the drain", elapsed, maxDrain)
}

// TestClusterStatusAndMaintenance checks the status of a healthy cluster, maintenance mode and the
// diagnosis of quorum loss.
func TestClusterStatusAndMaintenance(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3)
	skipUnlessTroupe(t, c)
	c.CreateTopic("nine", 9, 3)
	waitNinePartitionsBalanced(t, c)
	waitHealthy(t, c.Node(1))

	out, code := runAdminCommand(t, c.Node(2), "cluster", "status")
	if err := checkExitAndOutput(out, code, 0, ": healthy;"); err != nil {
		t.Errorf("status of a healthy cluster: %v", err)
	}
	if got := strings.Count(out, "  active  "); got != 3 {
		t.Errorf("status lists %d active nodes, want 3:\n%s", got, out)
	}

	testMaintenanceMode(t, c)
	testStatusWithoutQuorum(t, c)
}

// testMaintenanceMode checks that a node leads no partitions during maintenance, even after a
// restart, and regains leadership afterwards.
func testMaintenanceMode(t *testing.T, c *cluster.Cluster) {
	t.Helper()

	n := c.Node(2)
	rec := history.NewRecorder()
	producers := load.Start(t, c, rec, load.Config{Topic: "nine", Partitions: 9})
	producers.Wait(100, polltest.HangTimeout)

	// The node hands over its leaderships, but retains its replicas.
	requireAdminSuccess(t, c.Node(3), "cluster", "maintenance", "on", "2")
	checkNoLeaders := func(context.Context) error {
		nodes := clusterHealth(t, c.Node(1)).Nodes
		at := slices.IndexFunc(nodes, func(node adminapi.NodeHealth) bool { return node.ID == n.ID })
		if at < 0 {
			return fmt.Errorf("node %d is not listed in %+v", n.ID, nodes)
		}

		switch got := nodes[at]; {
		case got.State != "maintenance":
			return fmt.Errorf("node %d is in state %q, want maintenance", n.ID, got.State)
		case got.Leaders != 0:
			return fmt.Errorf("node %d leads %d partitions, want 0", n.ID, got.Leaders)
		case got.Replicas != 9:
			return fmt.Errorf("node %d hosts %d replicas, want 9", n.ID, got.Replicas)
		}
		return nil
	}
	polltest.Eventually(t, "node leads no partitions", checkNoLeaders)

	// Maintenance mode survives a restart.
	waitSafeToRestart(t, c.Node(3), n)
	n.Stop()
	n.Restart()
	c.WaitInSync("nine")
	polltest.Consistently(t, 4*time.Second, "node leads no partitions after the restart", checkNoLeaders)
	polltest.Eventually(t, "status is healthy and reports maintenance", func(context.Context) error {
		out, code := runAdminCommand(t, c.Node(1), "cluster", "status")
		return checkExitAndOutput(out, code, 0, "maintenance")
	})

	requireAdminSuccess(t, n, "cluster", "maintenance", "off", "2")
	waitNinePartitionsBalanced(t, c)

	producers.StopClean(polltest.HangTimeout)
	load.Check(t, c, rec, "nine")
}

// testStatusWithoutQuorum checks that the surviving node reports the unavailable partitions and the
// cause.
func testStatusWithoutQuorum(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	waitHealthy(t, c.Node(1))

	// With one node down, stopping another would cost every Raft group its quorum.
	c.Node(3).Kill()
	polltest.Eventually(t, "can-restart rejects a second node", func(context.Context) error {
		out, code := runAdminCommand(t, c.Node(1), "cluster", "can-restart", "2")
		const want = "__meta: 1 of 3 voters would remain caught up, 2 are needed; not in sync: node 3 (down)"
		if err := checkExitAndOutput(out, code, 1, want); err != nil {
			return err
		}
		if got := strings.Count(out, "nine-"); got != 9 {
			return fmt.Errorf("got %d partitions at risk, want 9:\n%s", got, out)
		}
		return nil
	})

	// The last node diagnoses the outage without a metadata leader.
	c.Node(2).Kill()
	polltest.Eventually(t, "status reports the stalled partition", func(context.Context) error {
		h := clusterHealthFromCLI(t, c.Node(1))
		reported := slices.ContainsFunc(h.Problems, func(p adminapi.Problem) bool {
			return p.Kind == string(clusterhealth.Waiting) && p.Partition == "nine-4" &&
				p.Reason == "waiting for quorum: nodes [2 3], which are down" &&
				p.DurationMS >= clusterhealth.StallThresholdMS
		})
		switch {
		case !reported:
			return fmt.Errorf("got problems %+v, want nine-4 to wait for nodes 2 and 3", h.Problems)
		case h.Healthy:
			return errors.New("got a healthy status, want an unhealthy one")
		case h.Partitions.Leaderless != 9:
			return fmt.Errorf("got %d leaderless partitions, want 9", h.Partitions.Leaderless)
		}
		return nil
	})

	out, code := runAdminCommand(t, c.Node(1), "cluster", "status")
	if err := checkExitAndOutput(out, code, 1, "NOT healthy; metadata leader: unknown"); err != nil {
		t.Errorf("status without a quorum: %v", err)
	}

	c.Node(2).Restart()
	c.Node(3).Restart()
	c.WaitTopic("nine", "leaders", func(kmsg.MetadataResponseTopic) error { return nil })
	waitHealthy(t, c.Node(2))
}
