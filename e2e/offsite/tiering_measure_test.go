//go:build s3 && root && linux

package offsite

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/s3test"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// These tests report rates and durations without asserting them, because they depend on the
// machine. The sides of each comparison alternate, so that other load affects both.

var roundMB = flag.Int("round-mb", 400, "megabytes per round of a measurement")

const rounds = 5

func startMeasurement(t *testing.T) *tieredProcesses {
	server := s3test.Start(t)
	server.UseTLS(t)
	return startTieredProcesses(t, server)
}

func seconds(run func()) float64 {
	start := time.Now()
	run()
	return time.Since(start).Seconds()
}

func (p *tieredProcesses) cpuSeconds() (total float64) {
	for _, n := range p.Nodes {
		used, err := cluster.CPUTime(n.Pid())
		must(p.t, err)
		total += used.Seconds()
	}
	return total
}

func TestMeasureProduce(t *testing.T) {
	c := startMeasurement(t)
	topics := []*dataset{
		c.newDataset("local", 4, "retention.bytes=8000000"), c.newDataset(tieredTopic, 4, tieredSettings),
	}
	for range rounds {
		var produce, drained, cpu [2]float64
		for i, d := range topics {
			before := c.cpuSeconds()
			produce[i] = seconds(func() { d.produce(*roundMB, nil) })
			drained[i] = produce[i] + seconds(d.awaitUploads)
			cpu[i] = c.cpuSeconds() - before
		}
		t.Logf("local %.0f MB/s, tiered %.0f MB/s, ratio %.2f; with the upload backlog %.2f; per node CPU second %.2f",
			float64(*roundMB)/produce[0], float64(*roundMB)/produce[1], produce[0]/produce[1], drained[0]/drained[1],
			cpu[0]/cpu[1])
	}
}

// One consumer of one partition is compared with downloading the same segments one at a time.
func TestMeasureRemoteRead(t *testing.T) {
	c := startMeasurement(t)
	d, bucket := c.newDataset(tieredTopic, 1, tieredSettings), openBucket(t, c.server.URL())
	d.produce(*roundMB+2*localMB, nil)
	d.awaitUploads()
	c.server.SetLatency(30 * time.Millisecond)
	for range rounds {
		consumed := float64(*roundMB) / seconds(func() { d.consume(t, *roundMB*recordsPerMB) })
		megabytes := 0.0
		elapsed := seconds(func() {
			must(t, bucket.List(t.Context(), "", func(o objstore.Object) bool {
				if name, ok := remotelog.ParseName(o.Key); ok && name.Level == 0 {
					data, err := bucket.Get(t.Context(), o.Key, 0, -1)
					must(t, err)
					megabytes += float64(len(data)) / 1e6
				}
				return true
			}))
		})
		t.Logf("download %.0f MB/s, consume %.0f MB/s, ratio %.2f",
			megabytes/elapsed, consumed, consumed*elapsed/megabytes)
	}
}

// Node replacement and topic restore are timed in two clusters whose remote histories differ by a
// factor of 20.
func TestMeasureRecovery(t *testing.T) {
	server := s3test.Start(t)
	server.UseTLS(t)
	var all []*dataset
	for _, megabytes := range []int{*roundMB / 4, *roundMB * 5} {
		d := startTieredProcesses(t, server).newDataset(tieredTopic, 2, tieredSettings)
		d.produce(megabytes, nil)
		d.awaitUploads()
		d.c.runAdmin("backup create")
		all = append(all, d)
	}
	for round := range rounds {
		for _, d := range all {
			t.Logf("%d MB: node replaced in %.1f s, restored topic readable in %.1f s",
				d.records/recordsPerMB, d.timeReplacement(), d.timeRestore(fmt.Sprint("copy", round)))
		}
	}
}

// timeReplacement returns the seconds from the start of an empty node until it has identical
// replicas.
func (d *dataset) timeReplacement() float64 {
	n := d.c.Node(3)
	n.Kill()
	n.Wipe()
	d.c.runAdmin("cluster replace 3 --yes")
	return seconds(func() {
		d.c.startNode(n)
		n.WaitReady()
		d.c.WaitInSync(d.topic)
		for p := range int32(d.partitions) {
			d.c.WaitReplicas(d.topic, p, int64(d.records/d.partitions))
		}
	})
}

// timeRestore returns the seconds until a consumer receives the first record of a restored copy.
func (d *dataset) timeRestore(name string) float64 {
	restored := *d
	restored.topic = name
	elapsed := seconds(func() {
		d.c.runAdmin("backup restore --topic " + d.topic + " --as " + name)
		restored.consume(d.c.t, 1)
	})
	_, err := d.c.Admin().DeleteTopic(d.c.t.Context(), name)
	must(d.c.t, err)
	return elapsed
}

func TestMeasureIdleRequests(t *testing.T) {
	const partitions, quietPeriod = 50, 30 * time.Second
	c := startMeasurement(t)
	c.newDataset(tieredTopic, partitions, "remote.storage.enable=true local.retention.ms=1").produce(5, nil)
	requests, changed := 0, time.Now()
	polltest.Within(t, tieringTimeout, "the requests cease", func(context.Context) error {
		if n := c.server.Requests(); n != requests {
			requests, changed = n, time.Now()
		}
		if requests < partitions || time.Since(changed) < quietPeriod {
			return fmt.Errorf("%d requests, the latest at %s", requests, changed)
		}
		return nil
	})
	t.Logf("%d partitions caused %d requests, then none for %s", partitions, requests, quietPeriod)
}
