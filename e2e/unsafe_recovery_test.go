package e2e

import (
	"context"
	"errors"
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
	out, code := runAdminCommand(t, survivor, "cluster", "recover", "--lost=2,3", "--accept-data-loss")
	if code == 0 || !strings.Contains(out, "node 2 is up") {
		t.Errorf("recovery with live nodes: got exit code %d, want rejection: %s", code, out)
	}
	for _, n := range c.Nodes[1:] {
		n.Kill()
		if err := os.Rename(n.Data(), n.Data()+".old"); err != nil {
			t.Fatal(err)
		}
	}
	polltest.Eventually(t, "surviving node has no leader", func(context.Context) error {
		if h := clusterHealth(t, survivor); h.MetadataLeader != -1 || h.Partitions.Leaderless != 4 {
			return fmt.Errorf("%+v", h)
		}
		return nil
	})
	polltest.Consistently(t, 4*time.Second, "recovery does not start automatically", func(context.Context) error {
		if h := clusterHealth(t, survivor); h.MetadataLeader != -1 || h.Partitions.Leaderless != 4 ||
			len(h.Recoveries) > 0 {
			return errors.New("cluster state changed without operator action")
		}
		return nil
	})

	// Standard input is empty, so confirmation fails.
	out, code = runAdminCommand(t, survivor, "cluster", "recover", "--lost=2,3")
	if code == 0 || !strings.Contains(out, "aborted") {
		t.Errorf("unconfirmed recovery: got exit code %d, want it aborted: %s", code, out)
	}
	for _, word := range []string{
		"4 Raft groups have lost quorum", "__meta", "kept-0", "kept-1", "kept-2", "1 of 3", "  100  ",
		"is found later: gone-0",
	} {
		if !strings.Contains(out, word) {
			t.Errorf("recovery plan lacks %q:\n%s", word, out)
		}
	}
	if out, code = runAdminCommand(t, survivor, "cluster", "recover", "--lost=2,3", "--accept-data-loss"); code != 0 {
		t.Fatalf("exit code %d: %s", code, out)
	}
	checkRecoveredCluster(t, c, rec, survivor)
	if out, code = runAdminCommand(t, survivor, "cluster", "recover", "--lost=2,3", "--accept-data-loss"); code == 0 ||
		!strings.Contains(out, "nothing to recover") {
		t.Errorf("repeated recovery: got exit code %d, want rejection: %s", code, out)
	}
	rejoinLostNodes(t, c, rec, survivor)
}

// checkRecoveredCluster checks that acknowledged records remain, writes succeed and the recovery
// record survives a restart.
func checkRecoveredCluster(t *testing.T, c *cluster.Cluster, rec *history.Recorder, survivor *cluster.Node) {
	t.Helper()
	polltest.Eventually(t, "all partitions have leaders again", func(context.Context) error {
		if h := clusterHealth(t, survivor); h.MetadataLeader != int32(survivor.ID) ||
			h.Partitions.Leaderless != 0 || len(h.Recoveries) != 1 {
			return fmt.Errorf("%+v", h)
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
	h := clusterHealth(t, survivor)
	if len(h.Recoveries) != 1 ||
		fmt.Sprint(h.Recoveries[0].LostNodes, h.Recoveries[0].RecreatedPartitions,
			len(h.Recoveries[0].RecoveredPartitions)) != "[2 3] [gone-0] 4" {
		t.Errorf("unexpected recovery records: %+v", h.Recoveries)
	}
}

// producerID requests a new producer ID from a node.
func producerID(t *testing.T, at *cluster.Node) int64 {
	t.Helper()
	client := at.Client()
	defer client.Close()
	r, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(polltest.Context(t), client)
	if err != nil || r.ErrorCode != 0 {
		t.Fatal(err, r)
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
	if code, out := third.WaitExit(polltest.HangTimeout); code != 1 ||
		!strings.Contains(out, "under its old identity") {
		t.Errorf("node 3 with its old disk: got exit code %d, want 1 and an identity error:\n%s", code, out)
	}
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
			if len(p.Replicas) != 3 || len(p.ISR) != 3 {
				return fmt.Errorf("partition %d: replicas %v, in sync %v", p.Partition, p.Replicas, p.ISR)
			}
		}
		return nil
	})
	waitHealthy(t, survivor)
	p.Wait(100, polltest.HangTimeout)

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
