package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Two of three nodes are permanently lost. Recovery never starts automatically. The command reports
// the surviving replicas and possible data loss, restores availability and persists a recovery
// record. The lost nodes then rejoin with empty disks.
func TestUnsafeRecoveryAfterLosingTwoNodes(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3, cluster.NoVerify())
	skipUnlessTroupe(t, c)
	c.CreateTopic("kept", 3, 3)
	c.CreateTopicAt("gone", []int32{3})

	rec := history.NewRecorder()
	p := load.Start(t, c, rec, load.Config{Topic: "kept", Partitions: 3, Limit: 300, Burst: 30})
	p.StopClean(polltest.HangTimeout)
	for partition := range int32(3) {
		c.WaitReplicas("kept", partition, 100)
	}

	survivor := c.Node(1)
	expectRejection := func(step, wantOutput string, flags ...string) (output string) {
		t.Helper()
		out, code := runAdminCommand(t, survivor, append([]string{"cluster", "recover", "--lost=2,3"}, flags...)...)
		if code == 0 {
			t.Errorf("%s: got exit code 0, want a failure: %s", step, out)
		}
		if !strings.Contains(out, wantOutput) {
			t.Errorf("%s: got output %q, want it to contain %q", step, out, wantOutput)
		}
		return out
	}
	expectRejection("recovery with live nodes", "node 2 is up", "--accept-data-loss")

	// Lose two nodes, but retain their disks for the attempt to rejoin.
	for _, n := range c.Nodes[1:] {
		n.Kill()
		if err := os.Rename(n.Data(), n.Data()+".old"); err != nil {
			t.Fatal(err)
		}
	}

	checkUnavailable := func() (recoveries int, err error) {
		h := clusterHealth(t, survivor)
		if h.MetadataLeader != -1 {
			return 0, fmt.Errorf("got metadata leader %d, want none", h.MetadataLeader)
		}
		if h.Partitions.Leaderless != 4 {
			return 0, fmt.Errorf("got %d leaderless partitions, want 4", h.Partitions.Leaderless)
		}
		return len(h.Recoveries), nil
	}

	polltest.Eventually(t, "surviving node has no leader", func(context.Context) error {
		_, err := checkUnavailable()
		return err
	})
	polltest.Consistently(t, 4*time.Second, "recovery does not start automatically", func(context.Context) error {
		recoveries, err := checkUnavailable()
		if recoveries > 0 {
			return fmt.Errorf("got %d recovery records without operator action, want none", recoveries)
		}
		return err
	})

	// Standard input is empty, so confirmation fails.
	plan := expectRejection("unconfirmed recovery", "aborted")
	for _, word := range []string{
		"4 Raft groups have lost quorum", "__meta", "kept-0", "kept-1", "kept-2", "1 of 3", "  100  ",
		"is found later: gone-0",
	} {
		if !strings.Contains(plan, word) {
			t.Errorf("recovery plan lacks %q:\n%s", word, plan)
		}
	}

	out, code := runAdminCommand(t, survivor, "cluster", "recover", "--lost=2,3", "--accept-data-loss")
	if code != 0 {
		t.Fatalf("recovery: got exit code %d, want 0: %s", code, out)
	}
	checkRecoveredCluster(t, c, rec, survivor)
	expectRejection("repeated recovery", "nothing to recover", "--accept-data-loss")

	rejoinLostNodes(t, c, rec, survivor)
}

// checkRecoveredCluster checks that acknowledged records remain, writes succeed and the recovery
// record survives a restart.
func checkRecoveredCluster(t *testing.T, c *cluster.Cluster, rec *history.Recorder, survivor *cluster.Node) {
	t.Helper()
	polltest.Eventually(t, "all partitions have leaders again", func(context.Context) error {
		h := clusterHealth(t, survivor)
		if h.MetadataLeader != int32(survivor.ID) {
			return fmt.Errorf("got metadata leader %d, want %d", h.MetadataLeader, survivor.ID)
		}
		if h.Partitions.Leaderless != 0 {
			return fmt.Errorf("got %d leaderless partitions, want 0", h.Partitions.Leaderless)
		}
		if len(h.Recoveries) != 1 {
			return fmt.Errorf("got recovery records %+v, want one", h.Recoveries)
		}
		return nil
	})

	p := load.Start(t, c, rec, load.Config{
		Topic:      "kept",
		Partitions: 3,
		Limit:      300,
		Burst:      30,
		Options:    []kgo.Opt{kgo.SeedBrokers(survivor.Addr())},
	})
	p.StopClean(polltest.HangTimeout)
	load.Check(t, c, rec, "kept")
	createAt(t, survivor, "after", 1)

	survivor.Stop()
	survivor.Restart()
	// Before the restart, the node could still use its previously allocated ID block.
	if id := producerID(t, survivor); id < 1<<32 {
		t.Errorf("producer ID %d may already have been issued by a lost node", id)
	}

	recoveries := clusterHealth(t, survivor).Recoveries
	if len(recoveries) != 1 {
		t.Fatalf("after a restart: got recovery records %+v, want one", recoveries)
	}
	checkEqual(t, "lost nodes", fmt.Sprint(recoveries[0].LostNodes), "[2 3]")
	checkEqual(t, "recreated partitions", fmt.Sprint(recoveries[0].RecreatedPartitions), "[gone-0]")
	checkEqual(t, "number of recovered partitions", len(recoveries[0].RecoveredPartitions), 4)
}

// producerID requests a new producer ID from a node.
func producerID(t *testing.T, at *cluster.Node) int64 {
	t.Helper()
	client := at.Client()
	defer client.Close()

	r, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(polltest.Context(t), client)
	if err != nil {
		t.Fatalf("InitProducerID: %v", err)
	}
	if r.ErrorCode != 0 {
		t.Fatalf("InitProducerID: got error code %d, want 0", r.ErrorCode)
	}
	return r.ProducerID
}

// rejoinLostNodes checks that a lost node is rejected with its old disk and admitted automatically
// with an empty disk. The rebuilt nodes must then tolerate the survivor's failure.
func rejoinLostNodes(t *testing.T, c *cluster.Cluster, rec *history.Recorder, survivor *cluster.Node) {
	t.Helper()
	p := load.Start(t, c, rec, load.Config{Topic: "kept", Partitions: 3, Linger: backgroundLinger})

	third := c.Node(3)
	if err := os.Rename(third.Data()+".old", third.Data()); err != nil {
		t.Fatal(err)
	}
	third.Start()
	code, out := third.WaitExit(polltest.HangTimeout)
	checkEqual(t, "exit code of node 3 with its old disk", code, 1)
	if want := "under its old identity"; !strings.Contains(out, want) {
		t.Errorf("node 3 with its old disk: got output without %q:\n%s", want, out)
	}

	// With empty disks, both nodes rejoin and receive replicas.
	if err := os.RemoveAll(third.Data()); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes[1:] {
		n.Start()
	}
	c.WaitReady()
	waitBalanced(t, survivor, 1, 2, 3)

	c.WaitTopic("kept", "three replicas in sync", func(topic kmsg.MetadataResponseTopic) error {
		for _, p := range topic.Partitions {
			if len(p.Replicas) != 3 {
				return fmt.Errorf("partition %d: got replicas %v, want three", p.Partition, p.Replicas)
			}
			if len(p.ISR) != 3 {
				return fmt.Errorf("partition %d: got ISR %v, want three replicas", p.Partition, p.ISR)
			}
		}
		return nil
	})
	waitHealthy(t, survivor)
	p.Wait(100, polltest.HangTimeout)

	// The rebuilt nodes form a quorum without the survivor.
	survivor.Kill()
	p.Wait(100, polltest.HangTimeout)
	survivor.Restart()

	p.StopClean(polltest.HangTimeout)
	load.Check(t, c, rec, "kept")
	c.Verify()
	if h := clusterHealthFromCLI(t, c.Node(3)); len(h.Recoveries) != 1 {
		t.Errorf("node 3: got recovery records %+v, want one", h.Recoveries)
	}
}
