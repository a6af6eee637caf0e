package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	erasureDeadline = 10 * time.Second
	erasedMarker    = "PRIVATE-" // begins the repeated text in the values that must be erased
)

// Deleted records leave every file of every replica while the cluster is idle. The other records
// survive a crash and a change of the storage mode.
func TestDeletedRecordsLeaveDataDirectory(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	for _, extents := range []bool{true, false} {
		t.Run(fmt.Sprint("extents=", extents), func(t *testing.T) {
			t.Parallel()

			// The margin allows for compaction and retention to start.
			testErasure(t, extents, polltest.LatencyBound(3*erasureDeadline))
		})
	}
}

func testErasure(t *testing.T, extents bool, limit time.Duration) {
	c := newCluster(t, 3, withFrequentCleanup()...)
	skipUnlessTroupe(t, c)
	restart := func(extents bool) {
		for _, n := range c.Running() {
			n.Kill()
		}
		for _, n := range c.Nodes {
			n.Args(fmt.Sprint("--disk.erasure.deadline=", erasureDeadline),
				fmt.Sprint("--disk.extents.enabled=", extents))
			n.Start()
		}
		c.WaitReady()
	}
	restart(extents)

	// Write private records, and confirm that the search finds them on disk.
	cl := c.Client(manualPartitioner(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, topic := range []string{"deleted", "compacted", "trimmed", "expired", "untouched"} {
		createTopicWithConfig(t, c, topic, nil)
	}
	survivors := map[string][]string{"untouched": produceMarked(t, cl, "untouched", "public-")}
	for _, topic := range []string{"deleted", "compacted", "trimmed", "expired"} {
		c.WaitReplicas(topic, 0, int64(len(produceMarked(t, cl, topic, erasedMarker))))
		for _, size := range []string{"small", "bulk"} {
			// A search misses a record that is flushed from the WAL to a file that it has passed.
			text := erasedMarker + topic + "-" + size
			polltest.Until(t, text+" is found before its deletion", func() bool {
				return len(searchFiles(t, c.Node(1).Data(), text)) > 0
			})
		}
	}

	// Add records that must survive, then delete the private ones.
	trimOffset := c.EndOffset("trimmed", 0)
	for _, topic := range []string{"compacted", "trimmed"} {
		survivors[topic] = produceMarked(t, cl, topic, "public-")
	}
	deleteMarked(t, c, trimOffset)

	erased := func(context.Context) error {
		for _, n := range c.Running() {
			if found := searchFiles(t, n.Data(), erasedMarker); len(found) > 0 {
				return fmt.Errorf("node %d stores %q", n.ID, found)
			}
		}
		return nil
	}
	polltest.Within(t, limit, "deleted records are erased", erased)

	restart(!extents)
	if err := erased(t.Context()); err != nil {
		t.Errorf("after the restart: %v", err)
	}

	for topic, want := range survivors {
		c.WaitInSync(topic)
		c.WaitReplicas(topic, 0, c.EndOffset(topic, 0))
		got := readLog(t, c, topic)
		if len(got) != len(want) {
			t.Errorf("%s: got %d records, want the %d that were not deleted", topic, len(got), len(want))
			continue
		}
		for i, record := range got {
			if string(record.Value) != want[i] {
				t.Errorf("%s: record %d = %.40q (%d bytes), want %.40q (%d bytes)",
					topic, i, record.Value, len(record.Value), want[i], len(want[i]))
			}
		}
	}
}

// produceMarked writes small, bulk and again small records, each in its own log entry, and returns
// their values. Every call uses the same keys.
func produceMarked(t *testing.T, cl *kgo.Client, topic, marker string) (values []string) {
	t.Helper()
	for i, size := range []int{100, 2000, 20_000, 900_000, 900_000, 2000, 100} {
		kind := "small"
		if size > mib/2 {
			kind = "bulk"
		}
		text := fmt.Appendf(nil, "%s%s-%s-%d ", marker, topic, kind, i)
		r := &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: bytes.Repeat(text, size/len(text))}
		produce(t, cl, r)
		values = append(values, string(r.Value))
	}
	return values
}

// deleteMarked starts a different kind of deletion on each topic.
func deleteMarked(t *testing.T, c *cluster.Cluster, trimOffset int64) {
	t.Helper()
	ctx := polltest.Context(t)
	if _, err := c.Admin().DeleteTopic(ctx, "deleted"); err != nil {
		t.Fatal(err)
	}

	var offsets kadm.Offsets
	offsets.AddOffset("trimmed", 0, trimOffset, -1)
	trimmed, err := c.Admin().DeleteRecords(ctx, offsets)
	if err != nil {
		t.Fatalf("request to delete records: %v", err)
	}
	if err := trimmed.Error(); err != nil {
		t.Fatalf("delete records: %v", err)
	}

	alterTopicConfig(t, c, "compacted", map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "100"})
	alterTopicConfig(t, c, "expired", map[string]string{"retention.ms": "1"})
}

// searchFiles returns the name and an excerpt of each file under dir that contains text.
func searchFiles(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	buf := make([]byte, mib)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var excerpt string
			if excerpt, err = searchFile(path, text, buf); excerpt != "" {
				found = append(found, d.Name()+": "+excerpt)
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // deleted concurrently
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// searchFile returns an excerpt that begins with text, or "". It skips holes.
func searchFile(path, text string, buf []byte) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	for at := int64(0); ; at += int64(len(buf) - len(text)) {
		if at, err = f.Seek(at, unix.SEEK_DATA); errors.Is(err, unix.ENXIO) {
			return "", nil
		} else if err != nil {
			return "", err
		}
		n, err := f.ReadAt(buf, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return "", err
		}
		if i := bytes.Index(buf[:n], []byte(text)); i >= 0 {
			return string(buf[i:min(n, i+32)]), nil
		}
	}
}
