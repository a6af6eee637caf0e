package e2e

import (
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const mib = 1 << 20

const hangTimeoutMillis = int32(polltest.HangTimeout / time.Millisecond)

// backgroundLinger batches a load that runs during slow cluster operations.
const backgroundLinger = 50 * time.Millisecond

// allocatedBytes returns the disk space allocated to a file.
func allocatedBytes(info fs.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Blocks * 512 }

// skipUnlessTroupe skips a Troupe-specific test when running against Kafka.
func skipUnlessTroupe(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	if c.Flavor() != "troupe" {
		t.Skipf("not supported by %s", c.Flavor())
	}
}

// newCluster is cluster.New for a test that does not depend on the machine's speed.
func newCluster(t *testing.T, nodes int, options ...cluster.Option) *cluster.Cluster {
	t.Helper()
	return cluster.New(t, nodes, append(options, cluster.TolerateStalls())...)
}

// startCluster is like newCluster, but also starts the nodes and waits until they are ready.
func startCluster(t *testing.T, nodes int, options ...cluster.Option) *cluster.Cluster {
	t.Helper()
	return cluster.Start(t, nodes, append(options, cluster.TolerateStalls())...)
}

// startStableGroup starts two consumers for a test that expects no consumer errors. Their sessions
// survive a stall, but an abandoned session still expires before the test's deadline.
func startStableGroup(t *testing.T, c *cluster.Cluster, rec *history.Recorder, topic string) *load.Group {
	t.Helper()
	return load.StartGroup(t, c, rec, load.GroupConfig{
		Group: topic, Topic: topic, Members: 2,
		Options: []kgo.Opt{kgo.SessionTimeout(polltest.HangTimeout / 3)},
	})
}

// produce sends the records sequentially and fails the test on any error.
func produce(t *testing.T, cl *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	ctx := polltest.Context(t)
	for _, r := range records {
		if err := cl.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatalf("produce %q to %s/%d: %v", r.Value, r.Topic, r.Partition, err)
		}
	}
}

// numberedRecords returns n records with values prefix-0, prefix-1 and so on.
func numberedRecords(topic string, partition int32, prefix string, n int) (records []*kgo.Record, values []string) {
	for i := range n {
		value := fmt.Sprintf("%s-%d", prefix, i)
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)})
		values = append(values, value)
	}
	return records, values
}

// partitionValues returns one partition's values in offset order.
func partitionValues(seen []history.ConsumedRecord, partition int32) (values []string) {
	for _, s := range seen {
		if s.Partition.Index == partition {
			values = append(values, s.Value)
		}
	}
	return values
}

// wantExactly checks that a partition contains exactly the given values, in order.
func wantExactly(t *testing.T, c *cluster.Cluster, topic string, partition int32, want []string) {
	t.Helper()
	if got := partitionValues(load.ReadAll(t, c, topic), partition); !slices.Equal(got, want) {
		t.Fatalf("%s/%d holds %q, want %q", topic, partition, got, want)
	}
}

// manualPartitioner routes each record by its Partition field.
func manualPartitioner() kgo.Opt { return kgo.RecordPartitioner(kgo.ManualPartitioner()) }

// checkEqual reports an error if got differs from want.
func checkEqual[N comparable](t *testing.T, description string, got, want N) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", description, got, want)
	}
}

// nodeLabel returns a node's ID as a metric label value.
func nodeLabel(n *cluster.Node) string { return strconv.Itoa(int(n.ID)) }

// stopWithin stops a node gracefully and checks the duration of its shutdown.
func stopWithin(t *testing.T, n *cluster.Node, limit time.Duration) {
	t.Helper()

	begin := time.Now()
	n.Stop()
	if took := time.Since(begin); took > limit {
		t.Errorf("the shutdown of node %d took %s, want at most %s", n.ID, took, limit)
	}
}
