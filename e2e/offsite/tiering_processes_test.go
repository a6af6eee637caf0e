//go:build s3 && root && linux

package offsite

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/s3test"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// tieringTimeout limits each step of the volume tests and the measurements.
const tieringTimeout = 2 * time.Minute

const (
	tieredNodes    = 3
	recordsPerMB   = 100
	memoryLimit    = 512 << 20
	localMB        = 8 // local retention per partition
	tieredSettings = "remote.storage.enable=true local.retention.bytes=8000000"
)

var recordValue = func() []byte {
	b := make([]byte, 1_000_000/recordsPerMB)
	rand.Read(b)
	return b
}()

// tieredProcesses is a cluster of troupe processes with an S3 server. The test fails if a node
// exceeds memoryLimit.
type tieredProcesses struct {
	*cluster.Cluster
	t          *testing.T
	server     *s3test.Server
	pids       [tieredNodes]atomic.Int64
	peakMemory atomic.Int64
}

// startTieredProcesses starts the cluster. If nodeArgs is set, it contains additional arguments for
// each node.
func startTieredProcesses(t *testing.T, server *s3test.Server, nodeArgs ...[]string) *tieredProcesses {
	c := &tieredProcesses{t: t, server: server, Cluster: cluster.New(t, tieredNodes,
		cluster.Set("object.store.url", server.URL()), cluster.Set("object.store.request.timeout.ms", "5000"),
		cluster.Set("remote.log.manager.task.interval.ms", "500"),
		cluster.Set("log.retention.check.interval.ms", "500"))}
	for i, n := range c.Nodes {
		if n.Args(fmt.Sprint("--memory=", memoryLimit)); nodeArgs != nil {
			n.Args(nodeArgs[i]...)
		}
		c.startNode(n)
	}
	go c.sampleMemory(t.Context())
	t.Cleanup(func() {
		t.Logf("peak anonymous memory of a node: %d MiB", c.peakMemory.Load()>>20)
		if c.peakMemory.Load() > memoryLimit {
			t.Errorf("a node exceeded its memory limit of %d MiB", memoryLimit>>20)
		}
	})
	c.WaitReady()
	return c
}

func (p *tieredProcesses) startNode(n *cluster.Node) {
	n.Start()
	p.pids[n.ID-1].Store(int64(n.Pid()))
}

func (p *tieredProcesses) sampleMemory(ctx context.Context) {
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		for i := range p.pids {
			used, _ := cluster.AnonymousMemory(int(p.pids[i].Load())) // 0 for a killed node
			p.peakMemory.Store(max(p.peakMemory.Load(), used))
		}
	}
}

// dataset is a topic whose record keys count from 0 and rotate through the partitions.
type dataset struct {
	c                   *tieredProcesses
	topic               string
	partitions, records int
}

func (p *tieredProcesses) newDataset(topic string, partitions int, settings string) *dataset {
	polltest.Within(p.t, tieringTimeout, "create "+topic, func(ctx context.Context) error {
		_, err := p.Admin().CreateTopic(ctx, int32(partitions), tieredNodes, parseSettings(settings), topic)
		return err
	})
	p.WaitInSync(topic)
	return &dataset{c: p, topic: topic, partitions: partitions}
}

// produce appends records and requires that all are acknowledged. It calls progress, if set, after
// each megabyte.
func (d *dataset) produce(megabytes int, progress func(mb int)) {
	t := d.c.t
	client := d.c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedBytes(32<<20),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	watchdog := time.AfterFunc(tieringTimeout, func() { cancel(fmt.Errorf("no progress for %s", tieringTimeout)) })
	defer watchdog.Stop()
	for mb := range megabytes {
		for range recordsPerMB {
			r := kgo.KeySliceRecord(fmt.Append(nil, d.records), recordValue)
			r.Topic, r.Partition = d.topic, int32(d.records%d.partitions)
			d.records++
			client.Produce(ctx, r, func(_ *kgo.Record, err error) {
				if err != nil {
					cancel(err)
				}
			})
		}
		if must(t, context.Cause(ctx)); progress != nil {
			progress(mb + 1)
		}
		watchdog.Reset(tieringTimeout)
	}
	must(t, client.Flush(ctx))
	must(t, context.Cause(ctx))
}

// awaitUploads waits until the local logs have shrunk to about their retention size.
func (d *dataset) awaitUploads() {
	want := int64(d.records/d.partitions - 2*localMB*recordsPerMB)
	polltest.Within(d.c.t, tieringTimeout, "the records leave the nodes", func(ctx context.Context) error {
		starts, err := d.c.Admin().ListLocalLogStartOffsets(ctx, d.topic)
		for _, o := range starts[d.topic] {
			if o.Offset < want {
				return fmt.Errorf("local start offsets are %v, want %d", starts, want)
			}
		}
		return err
	})
}

// sequence verifies that the keys of each partition arrive once and in order.
type sequence struct {
	t      *testing.T
	counts []int
	total  int
}

func (d *dataset) newSequence(t *testing.T) *sequence {
	return &sequence{t: t, counts: make([]int, d.partitions)}
}

func (s *sequence) add(key string) {
	i, err := strconv.Atoi(strings.TrimSpace(key))
	if n := len(s.counts); err != nil || i/n != s.counts[i%n] {
		s.t.Fatalf("consumed key %q after %v records per partition", key, s.counts)
	}
	s.counts[i%len(s.counts)]++
	if s.total++; s.total%(2000*recordsPerMB) == 0 {
		s.t.Logf("%s: %d MB consumed", time.Now().Format(time.TimeOnly), s.total/recordsPerMB)
	}
}

// consume verifies at least the given number of records with franz-go.
func (d *dataset) consume(t *testing.T, records int) {
	client := d.c.Client(kgo.ConsumeTopics(d.topic))
	defer client.Close()
	for s := d.newSequence(t); s.total < records; {
		ctx, cancel := context.WithTimeout(t.Context(), tieringTimeout)
		fetches := client.PollFetches(ctx)
		cancel()
		must(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if s.add(string(r.Key)); !bytes.Equal(r.Value, recordValue) {
				t.Fatalf("record %s has a wrong value", r.Key)
			}
		})
	}
}

// runAdmin repeats a troupe command against node 1 until it succeeds.
func (p *tieredProcesses) runAdmin(command string) {
	polltest.Within(p.t, tieringTimeout, command, func(ctx context.Context) error {
		_, err := p.Node(1).RunAdminCommand(ctx, strings.Fields(command)...)
		return err
	})
}
