package e2e

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Deleting a topic reclaims its disk space without affecting another topic.
func TestTopicDeletionReclaimsDiskSpace(t *testing.T) {
	longtest.Require(t)

	c := startCluster(t, 1)
	skipUnlessTroupe(t, c) // Kafka waits for file.delete.delay.ms
	c.CreateTopic("stays", 1, 1)
	c.CreateTopic("goes", 3, 1)

	// Write 450 MiB to one topic, interleaved with ten records of the other.
	cl := c.Client(manualPartitioner(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	values := []string{}
	for i := range 300 {
		var all []*kgo.Record
		for p := range int32(3) {
			all = append(all, &kgo.Record{Topic: "goes", Partition: p, Value: make([]byte, 512<<10)})
		}
		if i%30 == 0 {
			values = append(values, fmt.Sprint("value ", i))
			all = append(all, &kgo.Record{Topic: "stays", Value: []byte(values[len(values)-1])})
		}
		if err := cl.ProduceSync(polltest.Context(t), all...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	full := diskUsage(t, c.Node(1).Data())
	if full < 400*mib {
		t.Fatalf("invalid test setup: disk usage is only %d MiB", full/mib)
	}

	storageMetrics := func() (live, reclaimed int64) {
		m, err := c.Node(1).Metrics(polltest.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		return int64(m.Value("troupe_storage_live_bytes")), int64(m.Value("troupe_storage_reclaimed_bytes_total"))
	}
	live, reclaimed := storageMetrics()
	if live < 450*mib || live > 460*mib {
		t.Errorf("got %d MiB live before the deletion, want 450 to 460", live/mib)
	}
	checkEqual(t, "bytes reclaimed before the deletion", reclaimed, 0)

	if _, err := c.Admin().DeleteTopics(polltest.Context(t), "goes"); err != nil {
		t.Fatal(err)
	}

	polltest.Eventually(t, "disk space is reclaimed", func(context.Context) error {
		if now := diskUsage(t, c.Node(1).Data()); now > full/3 {
			return fmt.Errorf("disk usage is %d MiB, want at most a third of %d MiB", now/mib, full/mib)
		}
		return nil
	})
	polltest.Eventually(t, "the metrics report the deletion", func(context.Context) error {
		live, reclaimed := storageMetrics()
		if live > mib {
			return fmt.Errorf("got %d live bytes, want at most 1 MiB", live)
		}
		if reclaimed < full/2 || reclaimed > full {
			return fmt.Errorf("got %d MiB reclaimed, want %d to %d", reclaimed/mib, full/2/mib, full/mib)
		}
		return nil
	})

	wantExactly(t, c, "stays", 0, values)
}

// diskUsage returns the bytes allocated to files under dir. It ignores file lengths because
// Badger's files are sparse.
func diskUsage(t *testing.T, dir string) (n int64) {
	t.Helper()
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // The file may have been deleted concurrently.
		}
		if info, err := d.Info(); err == nil {
			n += allocatedBytes(info)
		}
		return nil
	})
	return n
}
