package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Bootstrap tolerates any start order, delays and a restart.
func TestNodesFormOneClusterInAnyOrder(t *testing.T) {
	t.Parallel()

	for _, order := range [][3]int32{{3, 1, 2}, {2, 3, 1}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			c := newCluster(t, 3)
			first := c.Node(order[0])
			first.Start()
			requireNeverReady(t, first)

			c.Node(order[1]).Start()
			first.Kill() // Crash during peer discovery.
			first.Start()
			c.Node(order[2]).Start()

			c.WaitReady()
			requireSingleCluster(t, c)
			c.CreateTopic("formed", 3, 3)
		})
	}
}

// requireNeverReady checks that the only running node of three stays alive but does not become
// ready.
func requireNeverReady(t *testing.T, n *cluster.Node) {
	t.Helper()
	polltest.Consistently(t, 2*time.Second, "node without peers is not ready", func(ctx context.Context) error {
		if n.Ready(ctx) == nil {
			return errors.New("node is ready")
		}
		if !n.Running() {
			return fmt.Errorf("node exited: %s", n.Tail(10))
		}
		return nil
	})
}

// requireSingleCluster waits until all nodes report the same cluster ID, broker count and
// controller.
func requireSingleCluster(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	c.Controller()
	polltest.Eventually(t, "nodes form a single cluster", func(ctx context.Context) error {
		var first string
		for _, n := range c.Nodes {
			resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, n.Broker())
			if err != nil {
				return err
			}
			if len(resp.Brokers) != len(c.Nodes) {
				return fmt.Errorf("node %d reports %d brokers, want %d", n.ID, len(resp.Brokers), len(c.Nodes))
			}
			if resp.ClusterID == nil {
				return fmt.Errorf("node %d reports no cluster ID", n.ID)
			}

			if first == "" {
				first = *resp.ClusterID
			}
			if *resp.ClusterID != first {
				return fmt.Errorf("node %d reports cluster ID %s, but node %d reports %s",
					n.ID, *resp.ClusterID, c.Nodes[0].ID, first)
			}
		}
		return nil
	})
}

// A node with a different peer list exits with an error that contains both lists.
func TestBootstrapRejectsDifferentPeerList(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3)
	skipUnlessTroupe(t, c)
	clusterPeers := fmt.Sprintf("1@127.0.0.1:%d,2@127.0.0.1:%d,3@127.0.0.1:%d", c.Node(1).Ports.Control,
		c.Node(2).Ports.Control, c.Node(3).Ports.Control)

	fourth := c.Add()
	fourth.Peers(c.Nodes...)
	fourth.Start()

	code, output := fourth.WaitExit(polltest.HangTimeout)
	if code != 1 {
		t.Errorf("the fourth node exited with code %d, want 1", code)
	}

	fourthPeers := fmt.Sprintf("%s,4@127.0.0.1:%d", clusterPeers, fourth.Ports.Control)
	last := output[strings.LastIndex(strings.TrimRight(output, "\n"), "\n")+1:]
	for _, peers := range []string{clusterPeers, fourthPeers} {
		if !strings.Contains(last, "["+peers+"]") {
			t.Errorf("got the error %q, want it to contain the peer list [%s]", last, peers)
		}
	}

	polltest.Eventually(t, "the cluster has three brokers", func(ctx context.Context) error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.Node(1).Broker())
		switch {
		case err != nil:
			return err
		case len(resp.Brokers) > 3:
			t.Fatalf("the rejected node is listed: %+v", resp.Brokers)
		case len(resp.Brokers) < 3: // A stalled node is omitted temporarily.
			return fmt.Errorf("got %d brokers, want 3", len(resp.Brokers))
		}
		return nil
	})
}

// Every replica stores identical bytes for acknowledged records.
func TestTenRecordsOnEveryReplica(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3)
	c.CreateTopic("ten", 1, 3)
	records, values := numberedRecords("ten", 0, "record", 10)

	produce(t, c.Client(manualPartitioner()), records...)

	wantExactly(t, c, "ten", 0, values)
	c.WaitReplicas("ten", 0, 10)
}

// The steps share a test because each depends on the state from the previous step.
func TestLeaderShutdownCrashAndRejoin(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3)
	c.CreateTopic("one", 1, 3)
	rec := history.NewRecorder()
	unwatch := load.Watch(t, c, rec, "one")

	// The short run sends the same records in fewer requests.
	linger := longtest.Size(backgroundLinger, 0)
	burst := longtest.Size(50, 1)

	stopped := stopLeader(t, c, linger, polltest.LatencyBound(time.Second))
	stopped.Restart()
	c.WaitInSync("one")

	killed := killLeader(t, c, rec, burst)
	killed.Restart()
	c.WaitInSync("one")

	for _, n := range []*cluster.Node{stopped, killed} {
		checkVotesAndLeads(t, c, rec, n)
	}
	unwatch()
	load.Check(t, c, rec, "one")
}

// stopLeader implements acceptance step 1.3. During a graceful leader shutdown, clients see no
// errors or missing records, and acknowledgements pause for at most maxGap. A separate topic
// isolates the measurement from other steps.
func stopLeader(t *testing.T, c *cluster.Cluster, linger, maxGap time.Duration) *cluster.Node {
	t.Helper()
	t.Log("1.3: SIGTERM the leader")

	rec := history.NewRecorder()
	c.CreateTopic("stopped", 1, 3)
	p := load.Start(t, c, rec, load.Config{Topic: "stopped", Partitions: 1, Linger: linger})
	group := startStableGroup(t, c, rec, "stopped")
	p.Wait(100, polltest.HangTimeout)
	group.Wait(100, polltest.HangTimeout)

	leader := c.Leader("stopped", 0)
	leader.Stop()
	p.Wait(200, polltest.HangTimeout)
	p.StopClean(polltest.HangTimeout)
	group.WaitAll(rec, polltest.HangTimeout)
	group.Stop()

	for _, err := range group.Errs() {
		t.Errorf("consumer error: %v", err)
	}
	if next := c.Leader("stopped", 0); next == leader {
		t.Errorf("node %d still leads after its shutdown, want another leader", leader.ID)
	}

	gap, from := rec.History().LongestAckGap()
	t.Logf("longest gap %s, from %s", gap, from.Format("15:04:05.000"))
	if gap > maxGap && c.Flavor() == "troupe" {
		t.Errorf("acknowledgements paused for %s from %s, want at most %s; log of the stopped node:\n%s",
			gap, from.Format("15:04:05.000"), maxGap, leader.Tail(20))
	}

	load.Check(t, c, rec, "stopped")
	return leader
}

// killLeader implements acceptance step 1.4: a leader crash neither loses nor duplicates records.
func killLeader(t *testing.T, c *cluster.Cluster, rec *history.Recorder, burst int) *cluster.Node {
	t.Helper()
	t.Log("1.4: SIGKILL the leader while 10,000 records flow")
	const n = 10_000
	p := load.Start(t, c, rec, load.Config{
		Topic: "one", Partitions: 1, Limit: n, Interval: time.Duration(burst) * 200 * time.Microsecond, Burst: burst,
	})
	polltest.Until(t, "a quarter of the records complete", func() bool { return p.Completed() >= n/4 })

	leader := c.Leader("one", 0)
	leader.Kill()
	p.StopClean(polltest.HangTimeout)

	if acked := rec.History().Acked(); acked != n {
		t.Errorf("%d records acknowledged, want %d", acked, n)
	}
	if end := c.EndOffset("one", 0); end != n {
		t.Errorf("got log end offset %d, want %d", end, n)
	}
	return leader
}

// checkVotesAndLeads implements acceptance step 1.5 for a restarted node n. With the third node
// down, records commit only if n is a voter. The third node then lacks these records, so only n can
// win the election after the leader stops.
func checkVotesAndLeads(t *testing.T, c *cluster.Cluster, rec *history.Recorder, n *cluster.Node) {
	t.Helper()
	leader := c.Leader("one", 0)
	third := c.Node(n.ID%3 + 1)
	if third == leader {
		third = c.Node(leader.ID%3 + 1)
	}

	third.Kill()
	p := load.Start(t, c, rec, load.Config{Topic: "one", Partitions: 1, Limit: 100, Burst: 10})
	p.StopClean(polltest.HangTimeout)
	t.Logf("1.5: node %d votes", n.ID)

	if leader == n { // Leadership may move to the preferred replica at any time.
		third.Restart()
	} else {
		leader.Stop()
		third.Restart()

		// Node n may already have transferred its leadership to the preferred replica.
		if now := c.Leader("one", 0); now != n && c.Flavor() == "troupe" {
			newPartitionMetrics(t, c, "one").waitPositive(n, "troupe_raft_elections_total", "result", "won")
		} else if now != n {
			t.Errorf("got leader %d, want %d, the only up-to-date replica", now.ID, n.ID)
		}
		leader.Restart()
	}
	t.Logf("1.5: node %d leads again", n.ID)
	c.WaitInSync("one")
}

// With two of three nodes down, no record is acknowledged or lost. Writes resume when one node
// restarts.
func TestProduceNotAcknowledgedWithoutQuorum(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3)
	c.CreateTopic("quorum", 1, 3)
	rec := history.NewRecorder()
	p := load.Start(t, c, rec, load.Config{Topic: "quorum", Partitions: 1})
	p.Wait(100, polltest.HangTimeout)

	leader := c.Leader("quorum", 0)
	for _, n := range c.Nodes {
		if n != leader {
			n.Kill()
		}
	}

	// Records sent so far may have reached a follower, so their responses may still arrive. Sends
	// complete in order, and no later send may complete.
	sent := p.Sent()
	polltest.Until(t, "a record is sent without a quorum", func() bool { return p.Sent() > sent })
	polltest.Consistently(t, 4*time.Second, "no records are acknowledged", func(context.Context) error {
		if n := p.Completed() - sent; n > 0 {
			return fmt.Errorf("%d records completed without a quorum", n)
		}
		return nil
	})

	c.Node(leader.ID%3 + 1).Restart()
	p.Wait(100, polltest.HangTimeout)
	p.StopClean(polltest.HangTimeout)
	load.Check(t, c, rec, "quorum")
}
