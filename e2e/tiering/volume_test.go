//go:build s3 && root && linux

package tiering

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/e2e/internal/s3test"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
)

var (
	totalMB = flag.Int("total-mb", 20_000, "megabytes that TestVolumeExceedsDisks produces")
	diskMB  = flag.Int64("disk-mb", 2000, "disk size of each node, in megabytes")
	speedMB = flag.Int("speed-mb", 1000, "megabytes that TestThroughput produces to each topic")
)

const (
	partitions   = 4
	recordsPerMB = 100
	memoryLimit  = 512 << 20
)

// diskMachine gives a node on the local host its own file system.
type diskMachine struct{ *hosts.Disk }

func (diskMachine) IP() string              { return "127.0.0.1" }
func (m diskMachine) Data(string) string    { return filepath.Join(m.Dir, "data") }
func (diskMachine) Do(f func() error) error { return f() }

func startProcesses(t *testing.T, server *s3test.Server, options ...cluster.Option) *cluster.Cluster {
	c := cluster.New(t, 3, append(options, cluster.Set("object.store.url", server.URL()),
		cluster.Set("object.store.request.timeout.ms", "5000"),
		cluster.Set("remote.log.manager.task.interval.ms", "500"))...)
	for id := range int32(3) {
		c.Node(id+1).Args(fmt.Sprint("--memory=", memoryLimit), "--disk.free.min.bytes=200000000")
		c.Node(id + 1).Start()
	}
	c.WaitReady()
	_, err := c.Admin().CreateTopic(t.Context(), partitions, 3,
		parseSettings("remote.storage.enable=true local.retention.bytes=8000000"), topic)
	must(t, err)
	c.WaitInSync(topic)
	return c
}

// produceVolume writes records whose keys count from 0, and requires that all are acknowledged. It calls progress after
// each megabyte.
func produceVolume(t *testing.T, c *cluster.Cluster, topic string, megabytes int, progress func(mb int)) {
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedBytes(32<<20),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	watchdog := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("no progress for %s", timeout)) })
	defer watchdog.Stop()
	value := make([]byte, 1_000_000/recordsPerMB)
	for i := range megabytes * recordsPerMB {
		r := &kgo.Record{Topic: topic, Partition: int32(i % partitions), Key: fmt.Append(nil, i), Value: value}
		client.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				cancel(err)
			}
		})
		if must(t, context.Cause(ctx)); (i+1)%recordsPerMB == 0 {
			progress((i + 1) / recordsPerMB)
			watchdog.Reset(timeout)
		}
	}
	must(t, client.Flush(ctx))
	must(t, context.Cause(ctx))
}

// sequence verifies that the keys of each partition arrive once and in order.
type sequence struct {
	counts [partitions]int
	total  int
}

func (s *sequence) add(t *testing.T, key string) {
	i, err := strconv.Atoi(strings.TrimSpace(key))
	if err != nil || i/partitions != s.counts[i%partitions] {
		t.Fatalf("consumed key %q after %v records per partition", key, s.counts)
	}
	s.counts[i%partitions]++
	s.total++
}

func consumeWithFranz(t *testing.T, c *cluster.Cluster, records int) {
	client := c.Client(kgo.ConsumeTopics(topic))
	defer client.Close()
	for s := (sequence{}); s.total < records; {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		fetches := client.PollFetches(ctx)
		cancel()
		must(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { s.add(t, string(r.Key)) })
	}
}

// consumeWithCommand runs a consumer that prints one key per line.
func consumeWithCommand(t *testing.T, records int, name string, args ...string) {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	var s sequence
	for lines := bufio.NewScanner(out); lines.Scan(); {
		s.add(t, lines.Text())
	}
	if err := cmd.Wait(); err != nil || s.total != records {
		t.Errorf("consumed %d of %d records, error %v", s.total, records, err)
	}
}

func TestVolumeExceedsDisks(t *testing.T) {
	hosts.Require(t)
	jars, server := javatools.Jars(t), s3test.Start(t)
	disks := make(map[int32]diskMachine)
	for id := range int32(3) {
		disks[id+1] = diskMachine{hosts.NewStandaloneDisk(t, "ext4", *diskMB*1_000_000)}
	}
	c := startProcesses(t, server, cluster.OnMachines(func(id int32) cluster.Machine { return disks[id] }))
	server.Inject(200, s3test.SlowDown, s3test.Truncate, s3test.SlowDown, s3test.Truncate, s3test.Stall)
	var peak int64
	sampleMemory := func() {
		for _, n := range c.Running() {
			used, err := cluster.AnonymousMemory(n.Pid())
			must(t, err)
			peak = max(peak, used)
		}
	}
	kills := int32(0)
	produceVolume(t, c, topic, *totalMB, func(mb int) {
		if sampleMemory(); mb%max(*totalMB/10, 1) == 0 {
			leader := c.Leader(topic, kills%partitions)
			t.Logf("%d MB produced; killing node %d", mb, leader.ID)
			leader.Kill()
			leader.Start()
			leader.WaitReady()
			kills++
		}
	})
	records, seeds := *totalMB*recordsPerMB, strings.Join(c.Seeds(), ",")
	t.Run("franz-go", func(t *testing.T) { consumeWithFranz(t, c, records) })
	sampleMemory()
	t.Run("librdkafka", func(t *testing.T) {
		consumeWithCommand(t, records, "kcat", "-C", "-q", "-e", "-b", seeds, "-t", topic, "-o", "beginning",
			"-X", "check.crcs=true", "-f", `%k\n`)
	})
	sampleMemory()
	t.Run("java", func(t *testing.T) {
		consumeWithCommand(t, records, "java", "-Xmx512m", "-cp", filepath.Join(jars, "*"),
			"org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", seeds, "--topic", topic,
			"--from-beginning", "--max-messages", strconv.Itoa(records), "--timeout-ms", "120000",
			"--formatter-property", "print.key=true", "--formatter-property", "print.value=false")
	})
	if sampleMemory(); peak > memoryLimit {
		t.Errorf("a node exceeded its memory limit of %d MiB", memoryLimit>>20)
	}
	t.Logf("%d leader kills, %d bucket faults, peak sampled memory %d MiB", kills, server.Injected(), peak>>20)
}

// TestThroughput reports the cost of tiering. It asserts no rates, because they depend on the machine.
func TestThroughput(t *testing.T) {
	server := s3test.Start(t)
	c := startProcesses(t, server)
	c.CreateTopic("local", partitions, 3)
	rate := func(run func() (megabytes int)) float64 {
		start := time.Now()
		return float64(run()) / time.Since(start).Seconds()
	}
	produce := func(topic string) float64 {
		return rate(func() int { produceVolume(t, c, topic, *speedMB, func(int) {}); return *speedMB })
	}
	local, tiered := produce("local"), produce(topic)
	t.Logf("produce: %.0f MB/s tiered, %.0f MB/s local, ratio %.2f", tiered, local, tiered/local)

	cluster.Eventually(t, timeout, "the records leave the nodes", func(ctx context.Context) error {
		starts, err := c.Admin().ListLocalLogStartOffsets(ctx, topic)
		for _, o := range starts[topic] {
			if o.Offset < int64(*speedMB/partitions-12)*recordsPerMB {
				return fmt.Errorf("local start offsets: %v", starts)
			}
		}
		return err
	})
	server.SetLatency(30 * time.Millisecond)
	consume := rate(func() int { consumeWithFranz(t, c, *speedMB*recordsPerMB); return *speedMB })
	b, bytes := openBucket(t, server.URL()), 0
	download := rate(func() int {
		must(t, b.List(t.Context(), "", func(o objstore.Object) bool {
			if _, ok := remotelog.ParseName(o.Key); ok {
				data, err := b.Get(t.Context(), o.Key, 0, -1)
				must(t, err)
				bytes += len(data)
			}
			return true
		}))
		return bytes / 1_000_000
	})
	t.Logf("read: %.0f MB/s consumed, %.0f MB/s downloaded one object at a time, ratio %.2f",
		consume, download, consume/download)
}
