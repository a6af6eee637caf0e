package e2e

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	repairTopic   = "repair"
	repairRecords = 60
)

func repairValue(i int) string { return fmt.Sprintf("<record %04d>%s", i, strings.Repeat("x", 1000)) }

// startStoppedWithRecords returns a stopped cluster whose three replicas store each record in its
// own entry.
func startStoppedWithRecords(t *testing.T, options ...cluster.Option) *cluster.Cluster {
	t.Helper()
	c := startCluster(t, 3, options...)
	skipUnlessTroupe(t, c)
	c.CreateTopicAt(repairTopic, []int32{1, 2, 3})
	produceRepairRecords(t, c, 0, repairRecords)

	c.WaitReplicas(repairTopic, 0, repairRecords)
	for _, n := range c.Nodes {
		n.Stop()
	}
	return c
}

func produceRepairRecords(t *testing.T, c *cluster.Cluster, from, to int) {
	t.Helper()
	cl := c.Client(noCompression, kgo.ProducerLinger(0))
	for i := from; i < to; i++ {
		record := &kgo.Record{Topic: repairTopic, Value: []byte(repairValue(i))}
		if err := cl.ProduceSync(polltest.Context(t), record).FirstErr(); err != nil {
			t.Fatalf("produce record %d: %v", i, err)
		}
	}
}

// requireRepairRecords reads the records [from, to), and fails on any client error.
func requireRepairRecords(t *testing.T, c *cluster.Cluster, from, to int) {
	t.Helper()
	requireRepairRecordsIn(t, c, repairTopic, from, to)
}

func requireRepairRecordsIn(t *testing.T, c *cluster.Cluster, topic string, from, to int) {
	t.Helper()
	start := map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(int64(from))}}
	cl := c.Client(kgo.ConsumePartitions(start))
	defer cl.Close()

	for ctx, next := polltest.Context(t), from; next < to; {
		fetches := cl.PollRecords(ctx, to-next)
		if err := fetches.Err(); err != nil {
			t.Fatalf("read record %d: %v", next, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) != repairValue(next) {
				t.Fatalf("offset %d: got %.20q, want %.20q", r.Offset, r.Value, repairValue(next))
			}
			next++
		})
	}
}

func flipRepairRecord(n *cluster.Node, i int) { n.FlipAt(repairValue(i)[:20]) }

func requireNoQuarantine(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		if n.LogMatches(regexp.MustCompile("replica quarantined|failed its integrity check")) {
			t.Errorf("node %d quarantined a replica:\n%s", n.ID, n.Tail(30))
		}
	}
}

// startDamagedEverywhere returns a ready cluster in which every replica is damaged, and each
// damaged record has one intact copy.
func startDamagedEverywhere(t *testing.T, options ...cluster.Option) *cluster.Cluster {
	t.Helper()
	c := startStoppedWithRecords(t, options...)
	for i, n := range c.Nodes {
		flipRepairRecord(n, 10+i*10)
		flipRepairRecord(n, 10+(i+1)%3*10)
		n.Start()
	}
	c.WaitReady()
	return c
}

func TestRepairOnEveryReplica(t *testing.T) {
	t.Parallel()

	c := startDamagedEverywhere(t)
	requireRepairRecords(t, c, 0, repairRecords)
	produceRepairRecords(t, c, repairRecords, repairRecords+1)
	c.WaitStorageIntact()
	requireNoQuarantine(t, c)

	for _, n := range c.Nodes {
		polltest.Eventually(t, "the metric counts both repairs", func(ctx context.Context) error {
			metrics, err := n.Metrics(ctx)
			if got := metrics.Value("troupe_storage_repaired_entries_total"); err == nil && got != 2 {
				return fmt.Errorf("node %d: got %v repaired entries, want 2", n.ID, got)
			}
			return err
		})
	}
}

// No consumer precedes the backup, so the backup finds the damage.
func TestBackupContinuesAfterRepair(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startDamagedEverywhere(t, cluster.Set("object.store.url", objstore.FileURL(t.TempDir())),
		cluster.Set("remote.log.manager.task.interval.ms", "1000"))
	requireAdminSuccess(t, c.Node(1), "backup", "create")
	polltest.Until(t, "a node logs the repair", func() bool { return c.Repairs().Entries > 0 })

	requireAdminSuccess(t, c.Node(1), "backup", "restore", "--topic", repairTopic, "--as", "restored")
	requireRepairRecordsIn(t, c, "restored", 0, repairRecords)
	c.WaitStorageIntact()
	requireNoQuarantine(t, c)
}

// The consumer starts once the records exist only in the bucket, so the upload finds the damage.
func TestUploadContinuesAfterRepair(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startDamagedEverywhere(t, withFrequentCleanup(cluster.Set("object.store.url", objstore.FileURL(t.TempDir())),
		cluster.Set("remote.log.manager.task.interval.ms", "200"))...)
	alterTopicConfig(t, c, repairTopic,
		map[string]string{"remote.storage.enable": "true", "local.retention.ms": "1", "segment.ms": "1"})
	polltest.Eventually(t, "the records leave the nodes", func(ctx context.Context) error {
		starts, err := c.Admin().ListLocalLogStartOffsets(ctx, repairTopic)
		if got := starts[repairTopic][0].Offset; err == nil && got < repairRecords {
			return fmt.Errorf("the local log starts at offset %d, want %d", got, repairRecords)
		}
		return err
	})
	polltest.Until(t, "a node logs the repair", func() bool { return c.Repairs().Entries > 0 })

	requireRepairRecords(t, c, 0, repairRecords)
	c.WaitStorageIntact()
	requireNoQuarantine(t, c)
}

// Two nodes lose all their extent files, so only the third has the records.
func TestRepairOfDeletedExtentFiles(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3)
	skipUnlessTroupe(t, c)
	c.CreateTopicAt(repairTopic, []int32{1, 2, 3})
	rec := history.NewRecorder()
	const records = 20
	load.Start(t, c, rec, load.Config{
		Topic: repairTopic, Partitions: 1, Limit: records, Size: 300 << 10, Options: []kgo.Opt{noCompression},
	}).StopClean(polltest.HangTimeout)
	c.WaitReplicas(repairTopic, 0, records)

	for _, n := range c.Nodes {
		n.Stop()
	}
	if c.Node(1).LogMatches(regexp.MustCompile("hole punching is unavailable")) {
		t.Skip("the file system does not support extents")
	}
	if c.Node(1).DeleteExtentFiles() == 0 || c.Node(2).DeleteExtentFiles() == 0 {
		t.Fatal("the nodes have written no extent files")
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()

	load.Check(t, c, rec, repairTopic)
	c.WaitStorageIntact()
	requireNoQuarantine(t, c)
}

// A rebuild reads damaged entries on both remaining replicas, whichever leads.
func TestRebuildContinuesAfterRepair(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startStoppedWithRecords(t)
	for i, n := range c.Nodes[:2] {
		flipRepairRecord(n, 10+i*10)
		n.Start()
	}
	c.Node(1).WaitReady()

	c.Node(3).Wipe()
	requireAdminSuccess(t, c.Node(1), "cluster", "replace", "3", "--yes")
	c.Node(3).Restart()
	c.WaitReplicas(repairTopic, 0, repairRecords)

	requireRepairRecords(t, c, 0, repairRecords)
	c.WaitStorageIntact()
	requireNoQuarantine(t, c)
}

// Without an intact copy, only the damaged offset is unreadable, and a trim ends the problem.
func TestDamageWithoutIntactCopyAffectsOnlyItsOffsets(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	const damaged = 30
	c := startStoppedWithRecords(t)
	for _, n := range c.Nodes {
		flipRepairRecord(n, damaged)
		n.Start()
	}
	c.WaitReady()

	requireRepairRecords(t, c, 0, damaged)
	produceRepairRecords(t, c, repairRecords, repairRecords+1)
	requireRepairRecords(t, c, damaged+1, repairRecords+1)
	polltest.Eventually(t, "the status names the offsets", func(context.Context) error {
		if out, _ := runAdminCommand(t, c.Node(1), "cluster", "status"); !strings.Contains(out, "offsets 30 to 30") {
			return errors.New(out)
		}
		return nil
	})

	out, err := c.Node(1).Troupe("topic", "trim", repairTopic, "--to", strconv.Itoa(damaged+1), "--yes",
		"--bootstrap-server", c.Node(1).Addr())
	if err != nil {
		t.Fatalf("trim: %v\n%s", err, out)
	}
	polltest.Eventually(t, "the cluster is healthy", func(context.Context) error {
		if out, code := runAdminCommand(t, c.Node(1), "cluster", "status"); code != 0 {
			return errors.New(out)
		}
		return nil
	})
	c.WaitStorageIntact()
	requireNoQuarantine(t, c)
}

// Nothing but the erasure reads the damaged records, which share their pack with deleted ones.
func TestErasureStartsRepair(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	const retainedFrom = 10
	c := startStoppedWithRecords(t)
	for i := retainedFrom + 2; i < retainedFrom+20; i += 2 {
		flipRepairRecord(c.Node(3), i)
	}
	for _, n := range c.Nodes {
		n.Args(fmt.Sprint("--disk.erasure.deadline=", erasureDeadline))
		n.Start()
	}
	c.WaitReady()

	out, err := c.Node(1).Troupe("topic", "trim", repairTopic, "--to", strconv.Itoa(retainedFrom), "--yes",
		"--bootstrap-server", c.Node(1).Addr())
	if err != nil {
		t.Fatalf("trim: %v\n%s", err, out)
	}

	polltest.Eventually(t, "the deleted records are erased", func(context.Context) error {
		if found := searchFiles(t, c.Node(3).Data(), "<record 000"); len(found) > 0 {
			return fmt.Errorf("node 3 stores %q", found)
		}
		return nil
	})
	requireRepairRecords(t, c, retainedFrom, repairRecords)
	requireNoQuarantine(t, c)
}

// No replica has an intact copy, but the object store does.
func TestDamageOfUploadedRecordsIsNoLoss(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3, withFrequentCleanup(cluster.Set("object.store.url", objstore.FileURL(t.TempDir())),
		cluster.Set("remote.log.manager.task.interval.ms", "200"))...)
	skipUnlessTroupe(t, c)
	c.CreateTopicAt(repairTopic, []int32{1, 2, 3})
	produceRepairRecords(t, c, 0, repairRecords)
	alterTopicConfig(t, c, repairTopic, map[string]string{"remote.storage.enable": "true", "segment.ms": "1"})
	polltest.Eventually(t, "the records are uploaded", func(ctx context.Context) error {
		ends, err := c.Admin().ListLatestRemoteOffsets(ctx, repairTopic)
		if got := ends[repairTopic][0].Offset; err == nil && got < repairRecords-1 {
			return fmt.Errorf("the last uploaded offset is %d, want %d", got, repairRecords-1)
		}
		return err
	})
	c.WaitReplicas(repairTopic, 0, repairRecords)

	for _, n := range c.Nodes {
		n.Stop()
	}
	for _, n := range c.Nodes {
		flipRepairRecord(n, 10)
		n.Start()
	}
	c.WaitReady()
	runAdminCommand(t, c.Node(1), "storage", "verify")

	polltest.Eventually(t, "the status names the remedy", func(context.Context) error {
		out, _ := runAdminCommand(t, c.Node(1), "cluster", "status")
		if !strings.Contains(out, "local.retention.ms") || strings.Contains(out, "corrupt-log") {
			return errors.New(out)
		}
		return nil
	})
	alterTopicConfig(t, c, repairTopic, map[string]string{"local.retention.ms": "1"})
	c.WaitStorageIntact()
	requireRepairRecords(t, c, 0, repairRecords)
}
