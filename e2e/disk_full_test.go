//go:build linux && root

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Low-space threshold and ballast size, in MiB. A disk is full at half the threshold.
const (
	lowMiB     = 112
	ballastMiB = 32
)

// mountSmallDisk mounts a tmpfs on the node's data directory, with ownMiB available and fillerMiB
// occupied by a filler file.
func mountSmallDisk(t *testing.T, n *cluster.Node, ownMiB, fillerMiB int) {
	t.Helper()
	hosts.Require(t)
	n.MountTmpfs(int64(ownMiB+fillerMiB) * mib)
	resizeFiller(t, n, int64(fillerMiB)*mib)
	n.Args(fmt.Sprintf("--disk.free.min.bytes=%d", lowMiB*mib), fmt.Sprintf("--disk.ballast.bytes=%d", ballastMiB*mib))
}

func fillerPath(n *cluster.Node) string { return filepath.Join(n.Data(), "taken") }

// resizeFiller rewrites the filler file with the given size, stopping early if the disk fills.
func resizeFiller(t *testing.T, n *cluster.Node, bytes int64) {
	t.Helper()
	f, err := os.Create(fillerPath(n))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := io.CopyN(f, zeroReader{}, bytes); err != nil && !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}

type zeroReader struct{}

func (zeroReader) Read(b []byte) (int, error) { clear(b); return len(b), nil }

// waitDisk waits until the node reports one of the given disk states.
func waitDisk(t *testing.T, n *cluster.Node, levels ...string) {
	t.Helper()
	polltest.Eventually(t, fmt.Sprintf("the disk of node %d is %v", n.ID, levels),
		func(ctx context.Context) error {
			s, err := n.Status(ctx)
			if err != nil {
				return err
			}
			for _, level := range levels {
				if s.DiskState == level {
					return nil
				}
			}
			return fmt.Errorf("disk state is %s with %d MiB free", s.DiskState, s.DiskFreeBytes/mib)
		})
}

// waitBallast waits for the ballast file, which a node creates in the background and shrinks to
// start on a full disk.
func waitBallast(t *testing.T, n *cluster.Node) {
	t.Helper()
	polltest.Eventually(t, "ballast file is allocated", func(context.Context) error {
		info, err := os.Stat(ballastPath(n))
		if err == nil && info.Size() < ballastMiB*mib {
			err = fmt.Errorf("ballast file has %d bytes", info.Size())
		}
		return err
	})
}

func ballastPath(n *cluster.Node) string { return filepath.Join(n.Data(), "store", "BALLAST") }

// diskFillingLoad returns a workload that fills a small disk in about ten seconds.
func diskFillingLoad(partitions int32) load.Config {
	return load.Config{
		Topic: "t", Partitions: partitions, Producers: 2, Size: 64 << 10, Interval: 5 * time.Millisecond,
		Options: []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())},
	}
}

// A node that runs out of space transfers leadership and then stops replicating, without failing
// any writes. It can restart on a completely full disk. When space is freed, it catches up and
// regains leadership without losing acknowledged records.
func TestOneDiskFills(t *testing.T) {
	c := newCluster(t, 3)
	skipUnlessTroupe(t, c)
	n := c.Node(1)
	mountSmallDisk(t, n, 224, 224) // The filler must be large enough for the backlog, even on a slow machine.
	for _, node := range c.Nodes {
		node.Start()
	}
	c.WaitReady()
	waitBallast(t, n)
	c.CreateTopic("t", 3, 3)

	// Fill the disk. The node first transfers its leaderships, and then stops replicating.
	rec := history.NewRecorder()
	producers := load.Start(t, c, rec, diskFillingLoad(3))
	waitDisk(t, n, "low", "full")
	c.WaitTopic("t", "leadership moved off the full node", func(topic kmsg.MetadataResponseTopic) error {
		for _, p := range topic.Partitions {
			if p.Leader == n.ID {
				return fmt.Errorf("node %d leads partition %d", n.ID, p.Partition)
			}
		}
		return nil
	})

	waitDisk(t, n, "full")
	producers.Wait(100, polltest.HangTimeout) // The remaining nodes accept writes.
	if !n.Running() {
		t.Fatalf("node %d exited when its disk filled", n.ID)
	}
	c.WaitTopic("t", "full node removed from the ISR", func(topic kmsg.MetadataResponseTopic) error {
		for _, p := range topic.Partitions {
			if len(p.ISR) != 2 {
				return fmt.Errorf("partition %d has the ISR %v, want 2 replicas", p.Partition, p.ISR)
			}
		}
		return nil
	})
	producers.StopClean(polltest.HangTimeout)

	// The ballast lets the node start on a completely full disk.
	n.Kill()
	resizeFiller(t, n, 1<<40) // Use all remaining space.
	if _, err := os.Stat(ballastPath(n)); err != nil {
		t.Fatalf("ballast file is missing: %v", err)
	}
	n.Start()
	// A status response shows that the node started. It cannot be ready until it catches up.
	waitDisk(t, n, "full")

	// With free space, the node catches up and leads again.
	resizeFiller(t, n, 0)
	waitDisk(t, n, "ok")
	n.WaitReady()
	c.WaitInSync("t")
	waitLeadersOnAllNodes(t, c, "t")
	load.Check(t, c, rec, "t")
}

func waitLeadersOnAllNodes(t *testing.T, c *cluster.Cluster, topic string) {
	t.Helper()
	c.WaitTopic(topic, "leaders on all nodes", func(topic kmsg.MetadataResponseTopic) error {
		leads := map[int32]bool{}
		for _, p := range topic.Partitions {
			leads[p.Leader] = true
		}
		if len(leads) != 3 {
			return fmt.Errorf("got leaders %v, want 3 nodes", leads)
		}
		return nil
	})
}

// When all disks are low on space, writes fail with a retriable error and reads continue. Writes
// resume after retention frees space.
func TestAllDisksFill(t *testing.T) {
	c := newCluster(t, 3, withFrequentCleanup()...)
	skipUnlessTroupe(t, c)
	for _, n := range c.Nodes {
		mountSmallDisk(t, n, 320, 0)
		n.Start()
	}
	c.WaitReady()
	createTopicWithConfig(t, c, "t", map[string]string{"retention.ms": "-1"})

	rec := history.NewRecorder()
	producers := load.Start(t, c, rec, diskFillingLoad(1))
	for _, n := range c.Nodes {
		waitDisk(t, n, "low", "full")
	}

	// A client without retries sees the error.
	once := c.Client(manualPartitioner(), kgo.RecordRetries(0), kgo.DisableIdempotentWrite(),
		kgo.ProduceRequestTimeout(polltest.HangTimeout))
	// The first node to run out of space transfers its leaderships, which may still be in progress.
	var produceErr error
	polltest.Eventually(t, "a response from the leader", func(ctx context.Context) error {
		produceErr = once.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("no")}).FirstErr()
		if errors.Is(produceErr, kerr.NotLeaderForPartition) || errors.Is(produceErr, kerr.LeaderNotAvailable) ||
			errors.Is(produceErr, context.DeadlineExceeded) {
			once.ForceMetadataRefresh()
			return produceErr
		}
		return nil
	})
	if !errors.Is(produceErr, kerr.KafkaStorageError) {
		t.Fatalf("produce without disk space: got %v, want KAFKA_STORAGE_ERROR", produceErr)
	}
	if !kerr.IsRetriable(produceErr) {
		t.Fatalf("produce without disk space: got %v, want a retriable error", produceErr)
	}

	// Writes that were accepted before the disks filled may still commit.
	polltest.Eventually(t, "the log stops growing", func(context.Context) error {
		before := c.EndOffset("t", 0)
		got := int64(len(readLog(t, c, "t")))
		if got < before {
			t.Fatalf("read %d records, want %d", got, before)
		}
		if got > before {
			return fmt.Errorf("the log grew from %d to %d records", before, got)
		}
		return nil
	})

	// Retention frees space, and the waiting producers continue.
	completed := producers.Completed()
	alterTopicConfig(t, c, "t", map[string]string{"retention.bytes": strconv.Itoa(16 * mib)})
	for _, n := range c.Nodes {
		waitDisk(t, n, "ok")
	}
	producers.Wait(100, polltest.HangTimeout)

	if errs := producers.Stop(polltest.HangTimeout); len(errs) > 0 {
		t.Fatalf("%d writes failed despite retries; first error: %v", len(errs), errs[0])
	}
	if producers.Completed() <= completed {
		t.Fatalf("got %d completed writes after freeing space, want more than %d", producers.Completed(), completed)
	}
	checkTrimmed(t, c, rec)
}

// checkTrimmed verifies every acknowledged record at or after the log start offset.
func checkTrimmed(t *testing.T, c *cluster.Cluster, rec *history.Recorder) {
	t.Helper()
	seen := map[int64]string{}
	got := readLog(t, c, "t")

	// The log may have been trimmed while it was read.
	start, err := logStartOffset(polltest.Context(t), c, "t")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range got {
		seen[r.Offset] = strings.TrimRight(string(r.Value), " ")
	}

	acknowledged := 0
	for _, s := range rec.History().Sends {
		if s.Outcome != history.Acked || s.Offset < start {
			continue
		}
		acknowledged++
		if seen[s.Offset] != s.Value {
			t.Fatalf("%s was acknowledged at offset %d, but the log contains %.20q", s.Value, s.Offset, seen[s.Offset])
		}
	}

	if start == 0 {
		t.Fatal("invalid test setup: the log start offset is 0, want a trimmed log")
	}
	if acknowledged == 0 {
		t.Fatalf("invalid test setup: no acknowledged record is at or after the log start offset %d", start)
	}
}
