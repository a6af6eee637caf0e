//go:build s3 && root && linux

package offsite

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/e2e/internal/s3test"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

var (
	totalMB = flag.Int("total-mb", 20_000, "megabytes that TestVolumeExceedsDisks produces")
	diskMB  = flag.Int64("disk-mb", 2000, "disk size of each node, in megabytes")
)

// startOnDisks gives each node its own file system.
func startOnDisks(t *testing.T, megabytes [tieredNodes]int64) *tieredProcesses {
	hosts.Require(t)
	var args [][]string
	for _, size := range megabytes {
		dir := filepath.Join(hosts.NewStandaloneDisk(t, "ext4", size*1_000_000).Dir, "data")
		args = append(args, []string{"--data.dir=" + dir, "--disk.free.min.bytes=300000000"})
	}
	server := s3test.Start(t)
	server.UseTLS(t)
	return startTieredProcesses(t, server, args...)
}

// consumeWithCommand runs a consumer that prints one key per line.
func (d *dataset) consumeWithCommand(t *testing.T, name string, args ...string) {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	watchdog := time.AfterFunc(tieringTimeout, func() { _ = cmd.Process.Kill() })
	defer watchdog.Stop()
	s := d.newSequence(t)
	for lines := bufio.NewScanner(out); lines.Scan(); watchdog.Reset(tieringTimeout) {
		s.add(lines.Text())
	}
	if err := cmd.Wait(); err != nil || s.total != d.records {
		t.Errorf("consumed %d of %d records, error %v", s.total, d.records, err)
	}
}

func TestVolumeExceedsDisks(t *testing.T) {
	const partitions, kills = 4, 10
	jars, c := javatools.Jars(t), startOnDisks(t, [tieredNodes]int64{*diskMB, *diskMB, *diskMB})
	d := c.newDataset(tieredTopic, partitions, tieredSettings)
	c.server.Inject(200, s3test.SlowDown, s3test.Truncate, s3test.Stall, s3test.SlowDown, s3test.Truncate)
	d.produce(*totalMB, func(mb int) {
		if step := max(*totalMB/kills, 1); mb%step == 0 {
			leader := c.Leader(tieredTopic, int32(mb/step%partitions))
			t.Logf("%s: %d MB produced, %d bucket faults, peak memory %d MiB; killing node %d",
				time.Now().Format(time.TimeOnly), mb, c.server.Injected(), c.peakMemory.Load()>>20, leader.ID)
			leader.Kill()
			c.startNode(leader)
			leader.WaitReady()
		}
	})
	for p := range int32(partitions) {
		if got, want := c.EndOffset(tieredTopic, p), int64(d.records/partitions); got != want {
			t.Errorf("partition %d has %d records, want %d", p, got, want)
		}
	}
	seeds := strings.Join(c.Seeds(), ",")
	var consumers sync.WaitGroup
	for name, consume := range map[string]func(*testing.T){
		"franz-go": func(t *testing.T) { d.consume(t, d.records) },
		"librdkafka": func(t *testing.T) {
			d.consumeWithCommand(t, "kcat", "-C", "-q", "-e", "-b", seeds, "-t", tieredTopic, "-o",
				"beginning", "-f", `%k\n`)
		},
		"java": func(t *testing.T) {
			d.consumeWithCommand(t, "java", "-Xmx512m", "-XX:+UseSerialGC", "-cp", filepath.Join(jars, "*"),
				"org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", seeds, "--topic", tieredTopic,
				"--from-beginning", "--max-messages", strconv.Itoa(d.records),
				"--formatter-property", "print.key=true", "--formatter-property", "print.value=false")
		},
	} {
		consumers.Go(func() { t.Run(name, consume) })
	}
	consumers.Wait()
	c.WaitInSync(tieredTopic)
	t.Logf("%d bucket requests, %d faults", c.server.Requests(), c.server.Injected())
}

// The disks fill during a bucket outage. Afterwards, the producer must resume without operator
// action. The node with the largest disk becomes the leader, and must not fill the disks of both
// followers.
func TestVolumeFillsDisksDuringOutage(t *testing.T) {
	c := startOnDisks(t, [tieredNodes]int64{600, 600, 1200})
	d, n := c.newDataset(tieredTopic, 4, tieredSettings), c.Node(1)
	c.server.Inject(1, s3test.SlowDown)
	var operator sync.WaitGroup
	defer operator.Wait()
	operator.Go(func() {
		defer c.server.Inject(0)
		t.Run("outage", func(t *testing.T) {
			polltest.Within(t, tieringTimeout, "the stall and the low disk are reported", func(ctx context.Context) error {
				if !n.LogMatches(regexp.MustCompile("disk is nearly full")) {
					return fmt.Errorf("node %d has free space", n.ID)
				}
				if out, err := n.RunAdminCommand(ctx, "explain", "uploads"); !strings.Contains(out, "SlowDown") {
					return fmt.Errorf("explain uploads printed %q, error %v", out, err)
				}
				return nil
			})
			if out, err := n.Troupe("self-test", "--object-store", c.server.URL()); err == nil ||
				!strings.Contains(out, "SlowDown") {
				t.Errorf("self-test printed %q, error %v", out, err)
			}
		})
	})
	d.produce(500, nil)
	d.awaitUploads()
	for path, want := range map[string]string{
		"/console/topics/events/0": "last uploaded offset", "/console/topics/events/0/1234/key": "4936",
		"/metrics": "troupe_tiering_remote_size",
	} {
		page, err := c.Leader(tieredTopic, 0).Get(t.Context(), path)
		if err != nil || !strings.Contains(string(page), want) {
			t.Errorf("%s does not contain %q, error %v", path, want, err)
		}
	}
	d.consume(t, d.records)
}

// The smallest disk becomes full during a bucket outage. Afterwards, its node must catch up without
// operator action.
func TestVolumeFullFollowerRecovers(t *testing.T) {
	c := startOnDisks(t, [tieredNodes]int64{1200, 1200, 600})
	d := c.newDataset(tieredTopic, 4, tieredSettings)
	awaitLog := func(pattern string) {
		polltest.Within(t, tieringTimeout, "node 3 reports its disk state", func(context.Context) error {
			if !c.Node(3).LogMatches(regexp.MustCompile(pattern)) {
				return fmt.Errorf("%q is not logged", pattern)
			}
			return nil
		})
	}
	c.server.Inject(1, s3test.SlowDown)
	d.produce(480, nil)
	awaitLog("disk is full")
	c.server.Inject(0)
	d.awaitUploads()
	awaitLog("disk space recovered")
	c.WaitInSync(tieredTopic)
	for p := range int32(d.partitions) {
		c.WaitReplicas(tieredTopic, p, int64(d.records/d.partitions))
	}
	d.consume(t, d.records)
}
