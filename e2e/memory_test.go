package e2e

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Per-node memory limit and allowed excess, in bytes. Go's limit is soft and depends on CPU time
// for garbage collection, which is scarce in these tests.
const (
	memoryLimit     = 256 << 20
	memoryTolerance = memoryLimit / 2
)

// startMemoryLimitedCluster starts three nodes and fails the test if one exceeds its memory limit.
// Only anonymous memory counts, because the kernel can reclaim mapped file pages.
func startMemoryLimitedCluster(t *testing.T) *cluster.Cluster {
	t.Helper()
	if _, err := cluster.AnonymousMemory(os.Getpid()); err != nil {
		t.Skipf("process memory statistics are unavailable: %v", err)
	}

	c := newCluster(t, 3, withFrequentCleanup()...)
	skipUnlessTroupe(t, c)
	for _, n := range c.Nodes {
		n.Args(fmt.Sprintf("--memory=%d", memoryLimit))
		n.Start()
	}
	c.WaitReady()

	ctx, cancel := context.WithCancel(context.Background())
	peak := make([]int64, len(c.Nodes))
	var watching sync.WaitGroup
	for i, n := range c.Nodes {
		pid := n.Pid()
		watching.Go(func() { peak[i] = peakMemory(ctx, pid) })
	}

	t.Cleanup(func() {
		cancel()
		watching.Wait()
		for i, n := range c.Nodes {
			t.Logf("node %d peak memory: %d MiB", n.ID, peak[i]/mib)
			if peak[i] > memoryLimit+memoryTolerance {
				t.Errorf("node %d used %d MiB, want at most %d MiB plus a tolerance of %d MiB",
					n.ID, peak[i]/mib, memoryLimit/mib, memoryTolerance/mib)
			}
		}
	})
	return c
}

// peakMemory samples a process's anonymous memory until ctx is done and returns the maximum in
// bytes.
func peakMemory(ctx context.Context, pid int) (peak int64) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if n, err := cluster.AnonymousMemory(pid); err == nil {
			peak = max(peak, n)
		}
		select {
		case <-ctx.Done():
			return peak
		case <-tick.C:
		}
	}
}

// saturatingLoad produces faster than the disks can write and tracks acknowledgements.
type saturatingLoad struct {
	t       *testing.T
	topic   string
	clients []*kgo.Client
	done    sync.WaitGroup
	stop    context.CancelFunc
	acked   atomic.Int64

	mu   sync.Mutex
	ends map[int32]int64 // offset after the last acknowledged record, by partition
	errs []error
}

const saturatingRecordBytes = 16 << 10

// startSaturatingLoad starts producers that each buffer up to 16 MiB.
func startSaturatingLoad(t *testing.T, c *cluster.Cluster, topic string, clients int) *saturatingLoad {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	f := &saturatingLoad{t: t, topic: topic, stop: cancel, ends: make(map[int32]int64)}
	t.Cleanup(cancel)

	value := make([]byte, saturatingRecordBytes)
	rand.Read(value)
	for range clients {
		cl := c.Client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
			kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ProducerLinger(0), kgo.MaxBufferedBytes(16*mib), kgo.StopProducerOnDataLossDetected())
		f.clients = append(f.clients, cl)
		f.done.Go(func() {
			for ctx.Err() == nil {
				// Produce blocks while the buffer is full.
				cl.Produce(context.Background(), &kgo.Record{Value: value}, f.onProduced)
			}
		})
	}
	return f
}

func (l *saturatingLoad) onProduced(r *kgo.Record, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.errs = append(l.errs, err)
		return
	}
	l.acked.Add(1)
	l.ends[r.Partition] = max(l.ends[r.Partition], r.Offset+1)
}

// wait waits until n more records are acknowledged.
func (l *saturatingLoad) wait(n int64, limit time.Duration) {
	l.t.Helper()
	want := l.acked.Load() + n
	polltest.Within(l.t, limit, fmt.Sprintf("%d more records acknowledged", n), func(context.Context) error {
		if got := l.acked.Load(); got < want {
			return fmt.Errorf("got %d acknowledged records, want at least %d", got, want)
		}
		return nil
	})
}

// stopAndVerify flushes the producers and checks that the topic's record count equals the
// acknowledged count.
func (l *saturatingLoad) stopAndVerify(c *cluster.Cluster) {
	l.t.Helper()

	l.stop()
	l.done.Wait()
	for _, cl := range l.clients {
		if err := cl.Flush(polltest.Context(l.t)); err != nil {
			l.t.Fatalf("flush records for %s: %v", l.topic, err)
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.errs) > 0 {
		l.t.Fatalf("%d records of %s failed, the first: %v", len(l.errs), l.topic, l.errs[0])
	}

	var ends kadm.ListedOffsets
	polltest.Eventually(l.t, "end offsets of "+l.topic, func(ctx context.Context) (err error) {
		if ends, err = c.Admin().ListEndOffsets(ctx, l.topic); err == nil {
			err = ends.Error()
		}
		return err
	})

	var all int64
	for p, end := range ends[l.topic] {
		all += end.Offset
		if end.Offset < l.ends[p] {
			l.t.Errorf("%s/%d ends at %d, offset %d was acknowledged", l.topic, p, end.Offset, l.ends[p]-1)
		}
	}
	if all != l.acked.Load() {
		l.t.Errorf("%s holds %d records, %d were acknowledged", l.topic, all, l.acked.Load())
	}
	l.t.Logf("%d MiB were acknowledged", l.acked.Load()*saturatingRecordBytes/mib)
}

// Duration of each load phase, with and without E2E_LONG.
const (
	saturationDuration      = 60 * time.Second
	saturationShortDuration = 2 * time.Second
)

// requireProgress checks that acknowledgements continue throughout one load phase.
func (l *saturatingLoad) requireProgress(maxStall time.Duration) {
	l.t.Helper()
	for end := time.Now().Add(testDuration(saturationDuration, saturationShortDuration)); time.Now().Before(end); {
		l.wait(50, maxStall)
	}
}

// Nodes stay within their memory limit under saturating load, including while one is paused, and
// every record is eventually stored. Partitions that the paused node follows must make progress
// throughout. Partitions that it leads are checked only before and after the pause, because a
// client can wait 30 seconds for a paused leader.
func TestMemoryUnderSaturatingLoad(t *testing.T) {
	longtest.Require(t)

	c := startMemoryLimitedCluster(t)
	c.CreateTopicAt("t", slices.Repeat([][]int32{{1, 2, 3}, {2, 1, 3}}, 6)...)
	c.CreateTopicAt("own", slices.Repeat([][]int32{{3, 1, 2}}, 4)...)
	for _, topic := range []string{"t", "own"} { // with E2E_LONG, a fast disk would receive over 40 GB
		alterTopicConfig(t, c, topic, map[string]string{"retention.bytes": strconv.Itoa(64 * mib)})
	}

	maxStall := polltest.LatencyBound(30 * time.Second)
	followed := startSaturatingLoad(t, c, "t", 3) // Node 3 follows these partitions.
	led := startSaturatingLoad(t, c, "own", 1)    // Node 3 leads these partitions.
	followed.requireProgress(maxStall)
	led.wait(50, polltest.HangTimeout)

	// The leaders must not accumulate entries for an unresponsive follower.
	slow := c.Node(3)
	slow.Pause()
	followed.requireProgress(maxStall)

	// The follower catches up while the load continues.
	slow.Resume()
	followed.requireProgress(maxStall)
	led.wait(50, polltest.HangTimeout)

	led.stop()
	for _, producers := range []*saturatingLoad{followed, led} {
		producers.stopAndVerify(c)
		c.WaitInSync(producers.topic)
	}
}

// writeRequest writes r to nc with the given API version.
func writeRequest(t *testing.T, nc net.Conn, r kmsg.Request, version int16) {
	t.Helper()
	r.SetVersion(version)
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, r, 1)

	nc.SetWriteDeadline(polltest.Deadline())
	if _, err := nc.Write(frame); err != nil {
		t.Fatalf("write a %s request: %v", kmsg.NameForKey(r.Key()), err)
	}
}

// discardResponse reads the next response and returns its size in bytes.
func discardResponse(t *testing.T, nc net.Conn) int {
	t.Helper()
	nc.SetReadDeadline(polltest.Deadline())
	var size [4]byte
	if _, err := io.ReadFull(nc, size[:]); err != nil {
		t.Fatalf("read the response size: %v", err)
	}

	n, err := io.CopyN(io.Discard, nc, int64(binary.BigEndian.Uint32(size[:])))
	if err != nil {
		t.Fatalf("read the response body: %v", err)
	}
	return int(n)
}

func openConnections(t *testing.T, n *cluster.Node, count int) []net.Conn {
	t.Helper()
	all := make([]net.Conn, count)
	for i := range all {
		nc, err := net.DialTimeout("tcp", n.Addr(), polltest.HangTimeout)
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		t.Cleanup(func() { nc.Close() })
		all[i] = nc
	}
	return all
}

// A node with 5,000 connections, first idle and then active, stays within its memory limit and
// serves every client.
func TestMemoryWithManyConnections(t *testing.T) {
	longtest.Require(t)

	c := startMemoryLimitedCluster(t)
	c.CreateTopic("t", 16, 3)

	all := openConnections(t, c.Node(1), 5000)
	producers := startSaturatingLoad(t, c, "t", 1)
	producers.wait(50, polltest.HangTimeout)

	// All connections have a request in flight at the same time.
	for range 3 {
		for _, nc := range all {
			writeRequest(t, nc, kmsg.NewPtrMetadataRequest(), 12)
		}
		for i, nc := range all {
			if n := discardResponse(t, nc); n < 500 {
				t.Fatalf("response to client %d has %d bytes, want at least 500", i, n)
			}
		}
	}

	producers.wait(50, polltest.HangTimeout)
	producers.stopAndVerify(c)
}

// largeFetchRequest returns a 50 MiB Fetch request for all partitions from offset 0.
func largeFetchRequest(topic string, partitions int32) kmsg.Request {
	r := kmsg.NewPtrFetchRequest()
	r.MaxBytes, r.SessionEpoch = 50*mib, -1
	fetchTopic := kmsg.NewFetchRequestTopic()
	fetchTopic.Topic = topic
	for p := range partitions {
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.PartitionMaxBytes, part.CurrentLeaderEpoch = p, 50*mib, -1
		fetchTopic.Partitions = append(fetchTopic.Partitions, part)
	}
	r.Topics = append(r.Topics, fetchTopic)
	return r
}

// Consumers that pipeline large fetches without reading the responses neither exhaust memory nor
// block a normal consumer.
func TestMemoryWithStalledConsumers(t *testing.T) {
	longtest.Require(t)

	c := startMemoryLimitedCluster(t)
	c.CreateTopic("t", 16, 3)
	backlog := startSaturatingLoad(t, c, "t", 2)
	backlog.wait(3000, polltest.HangTimeout)
	backlog.stopAndVerify(c)

	for _, n := range c.Nodes {
		for _, nc := range openConnections(t, n, 100) {
			for range 16 {
				writeRequest(t, nc, largeFetchRequest("t", 16), 11)
			}
		}
	}

	// Well-behaved consumers and producers still make progress.
	readAll(t, c, "t", backlog.acked.Load(), polltest.LatencyBound(time.Minute))
	more := startSaturatingLoad(t, c, "t", 1)
	more.wait(50, polltest.HangTimeout)
}

// readAll consumes the given number of records from the start of a topic.
func readAll(t *testing.T, c *cluster.Cluster, topic string, records int64, limit time.Duration) {
	t.Helper()
	cl := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()

	for n := int64(0); n < records; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			t.Fatalf("after %d of %d records: %v", n, records, err)
		}
		fetches.EachError(func(topic string, p int32, err error) {
			if !kerr.IsRetriable(err) {
				t.Fatalf("%s/%d: %v", topic, p, err)
			}
		})
		n += int64(fetches.NumRecords())
	}
}
