//go:build clients && root && linux

package clients

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	crowdTopic          = "crowd"
	librdkafkaProducers = 400
	scriptedProducers   = 1600
	recordsPerProducer  = 5

	// Each node has a small disk, on which a filler file leaves less than the minimum free space.
	crowdDiskBytes    = 320 << 20
	crowdMinFreeBytes = 160 << 20
	crowdFillerBytes  = 170 << 20
)

// crowdFault makes the partition reject the first batches of all producers.
type crowdFault struct {
	name   string
	minISR string
	// recreates is set if the producers continue their sequences from a deleted topic.
	recreates bool
	// begin returns the nodes that reject a batch until end is called. One of them then leads.
	begin func(t *testing.T, c *cluster.Cluster) (rejecting []*cluster.Node, end func())
}

var crowdFaults = []crowdFault{
	{name: "recreation", minISR: "2", recreates: true, begin: recreateCrowdTopic},
	{name: "leader-change", minISR: "2", begin: changeCrowdLeader},
	{name: "min-isr", minISR: "3", begin: shrinkCrowdISR},
	{name: "full-disk", minISR: "2", begin: fillCrowdDisks},
}

// TestManyProducersKeepOrder rejects the first batches of 2,000 idempotent producers on one
// partition. Every record must then be stored once and in order, and no producer may fail.
func TestManyProducersKeepOrder(t *testing.T) {
	hosts.Require(t)
	python := installVirtualenv(t, "confluent-kafka-python", requirePython(t), confluentPackage)

	for _, fault := range crowdFaults {
		t.Run(fault.name, func(t *testing.T) {
			c := startCrowdCluster(t, fault.minISR)
			scripted := newScriptedProducers(t, c)
			librdkafka := startLibrdkafkaProducers(t, c, python)

			// The first record connects the producers. Only a recreation needs it in the topic itself.
			firstTopic, firstSequence := "warmup", int32(0)
			if fault.recreates {
				firstTopic, firstSequence = crowdTopic, 1
			}
			librdkafka("send " + firstTopic + " 0")
			librdkafka("flush")

			rejecting, end := fault.begin(t, c)
			sendFirstBatches(t, scripted, rejecting, firstSequence)

			for n := range recordsPerProducer {
				librdkafka(fmt.Sprintf("send %s %d", crowdTopic, n))
				if n == 1 {
					end()
				}
			}
			sendSecondBatches(t, scripted)
			finishScriptedProducers(t, c, scripted)
			librdkafka("flush")

			checkCrowdLog(t, c)
		})
	}
}

func startCrowdCluster(t *testing.T, minISR string) *cluster.Cluster {
	c := cluster.New(t, 3, cluster.Set(autoCreateTopics, "false"))
	for _, n := range c.Nodes {
		n.MountTmpfs(crowdDiskBytes)
		n.Args(fmt.Sprintf("--disk.free.min.bytes=%d", crowdMinFreeBytes), "--disk.ballast.bytes=0")
		n.Start()
	}
	c.WaitReady()
	c.CreateTopic("warmup", 1, 3)
	c.CreateTopicWithConfig(crowdTopic, 1, 3, map[string]*string{"min.insync.replicas": &minISR})

	// An empty log has its own check of the first sequence, which would hide a fault of the others.
	seed := &kgo.Record{Topic: crowdTopic, Value: []byte("seed 0")}
	if err := c.Client().ProduceSync(t.Context(), seed).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return c
}

func recreateCrowdTopic(t *testing.T, c *cluster.Cluster) ([]*cluster.Node, func()) {
	if _, err := c.Admin().DeleteTopic(t.Context(), crowdTopic); err != nil {
		t.Fatal(err)
	}
	c.CreateTopic(crowdTopic, 1, 3)
	return []*cluster.Node{c.Leader(crowdTopic, 0)}, func() {}
}

func changeCrowdLeader(_ *testing.T, c *cluster.Cluster) ([]*cluster.Node, func()) {
	leader := c.Leader(crowdTopic, 0)
	return crowdFollowers(c), func() {
		leader.Kill()
		c.WaitLeaders(crowdTopic)
	}
}

func shrinkCrowdISR(_ *testing.T, c *cluster.Cluster) ([]*cluster.Node, func()) {
	follower := crowdFollowers(c)[0]
	follower.Stop()
	c.WaitTopic(crowdTopic, "the ISR shrinks", func(topic kmsg.MetadataResponseTopic) error {
		if isr := topic.Partitions[0].ISR; len(isr) != 2 {
			return fmt.Errorf("ISR is %v", isr)
		}
		return nil
	})

	return []*cluster.Node{c.Leader(crowdTopic, 0)}, func() {
		follower.Restart()
		c.WaitInSync(crowdTopic)
	}
}

func fillCrowdDisks(t *testing.T, c *cluster.Cluster) ([]*cluster.Node, func()) {
	setFiller := func(bytes int, wantOK bool) {
		for _, n := range c.Nodes {
			if err := os.WriteFile(filepath.Join(n.Data(), "filler"), make([]byte, bytes), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range c.Nodes {
			polltest.Eventually(t, "the node notices its free space", func(ctx context.Context) error {
				status, err := n.Status(ctx)
				if err == nil && (status.DiskState == "ok") != wantOK {
					err = fmt.Errorf("disk state is %s", status.DiskState)
				}
				return err
			})
		}
	}

	setFiller(crowdFillerBytes, false)
	return c.Nodes, func() { setFiller(0, true) }
}

func crowdFollowers(c *cluster.Cluster) []*cluster.Node {
	leader := c.Leader(crowdTopic, 0)
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *cluster.Node) bool { return n == leader })
}

// checkCrowdLog verifies that the log has each producer's records once and in order. A value
// consists of the producer's name and the record's number.
func checkCrowdLog(t *testing.T, c *cluster.Cluster) {
	next := make(map[string]int)
	for _, r := range load.ReadAll(t, c, crowdTopic) {
		producer, number, _ := strings.Cut(r.Value, " ")
		if number != strconv.Itoa(next[producer]) {
			t.Fatalf("offset %d has record %s of %s, want record %d", r.Offset, number, producer, next[producer])
		}
		next[producer]++
	}

	delete(next, "seed")
	for producer, records := range next {
		if records != recordsPerProducer {
			t.Fatalf("the log has %d records of %s, want %d", records, producer, recordsPerProducer)
		}
	}
	if want := librdkafkaProducers + scriptedProducers; len(next) != want {
		t.Errorf("the log has records of %d producers, want %d", len(next), want)
	}
}

// startLibrdkafkaProducers returns a function that runs a command of many_producers.py.
func startLibrdkafkaProducers(t *testing.T, c *cluster.Cluster, python string) func(command string) {
	cmd := exec.CommandContext(t.Context(), python, testdataPath(t, "many_producers.py"),
		strings.Join(c.Seeds(), ","), strconv.Itoa(librdkafkaProducers))
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // The end of the context kills it.

	lines := bufio.NewScanner(out)
	return func(command string) {
		if _, err := fmt.Fprintln(in, command); err != nil || !lines.Scan() {
			t.Fatalf("the librdkafka producers failed in %q; see their output", command)
		}
	}
}

// scriptedProducer forces the worst order of events, which real clients hit only by chance: it
// sends its second batch after the fault has ended, as if the rejection of the first were still in
// transit. Like librdkafka, it takes a success as proof that the earlier batches are stored.
type scriptedProducer struct {
	id            int64
	firstSequence int32
	acknowledged  int32         // number of records
	rejectedBy    []*kgo.Broker // connections on which the first batch failed
}

func newScriptedProducers(t *testing.T, c *cluster.Cluster) []*scriptedProducer {
	client := c.Client()
	producers := make([]*scriptedProducer, scriptedProducers)
	for i := range producers {
		polltest.Eventually(t, "a producer ID", func(ctx context.Context) error {
			r, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, client)
			if err != nil {
				return err
			}
			producers[i] = &scriptedProducer{id: r.ProducerID}
			return kerr.ErrorForCode(r.ErrorCode)
		})
	}
	return producers
}

// send sends the producer's record n as a batch.
func (p *scriptedProducer) send(ctx context.Context, to *kgo.Broker, n int32) error {
	value := fmt.Appendf(nil, "scripted-%d %d", p.id, n)
	b := batch.Build([]batch.Record{{Timestamp: time.Now().UnixMilli(), Value: value}})
	b.SetProducer(p.id, 0, p.firstSequence+n)

	request := kmsg.NewPtrProduceRequest()
	request.Acks = -1
	request.Topics = []kmsg.ProduceRequestTopic{
		{Topic: crowdTopic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}},
	}
	response, err := request.RequestWith(ctx, to)
	if err == nil {
		err = kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	}

	if err == nil {
		p.acknowledged = max(p.acknowledged, n+1)
	}
	return err
}

// sendFirstBatches sends each producer's first batch to the nodes that are expected to reject it.
func sendFirstBatches(t *testing.T, producers []*scriptedProducer, to []*cluster.Node, firstSequence int32) {
	var rejections atomic.Int64
	forEachProducer(producers, func(p *scriptedProducer) {
		p.firstSequence = firstSequence
		for _, n := range to {
			if err := p.send(t.Context(), n.Broker(), 0); kerr.IsRetriable(err) {
				p.rejectedBy = append(p.rejectedBy, n.Broker())
			}
		}
		if len(p.rejectedBy) > 0 {
			rejections.Add(1)
		}
	})

	if got := rejections.Load(); got <= partition.MaxRejectedBatches {
		t.Fatalf("the fault rejected %d producers, want more than a replica tracks", got)
	}
}

// sendSecondBatches sends the batches that try to overtake. Only the connection of the first batch
// can carry them, because a client that connects to another node starts with its oldest batch.
func sendSecondBatches(t *testing.T, producers []*scriptedProducer) {
	forEachProducer(producers, func(p *scriptedProducer) {
		for _, broker := range p.rejectedBy {
			_ = p.send(t.Context(), broker, 1) // checkCrowdLog detects a wrong success
		}
	})
}

// finishScriptedProducers retries from each producer's oldest unacknowledged batch until all are
// acknowledged.
func finishScriptedProducers(t *testing.T, c *cluster.Cluster, producers []*scriptedProducer) {
	polltest.Eventually(t, "all records are acknowledged", func(context.Context) error {
		broker := c.Leader(crowdTopic, 0).Broker()
		forEachProducer(producers, func(p *scriptedProducer) {
			var err error
			for p.acknowledged < recordsPerProducer && err == nil {
				err = p.send(t.Context(), broker, p.acknowledged)
			}
			if e, ok := errors.AsType[*kerr.Error](err); ok && !e.Retriable {
				t.Errorf("producer %d failed permanently: %v", p.id, err)
			}
		})

		for _, p := range producers {
			if p.acknowledged < recordsPerProducer {
				return fmt.Errorf("producer %d has %d acknowledged records", p.id, p.acknowledged)
			}
		}
		return nil
	})
}

// forEachProducer calls f concurrently for all producers, and waits for the calls.
func forEachProducer(producers []*scriptedProducer, f func(*scriptedProducer)) {
	var wg sync.WaitGroup
	for _, p := range producers {
		wg.Go(func() { f(p) })
	}
	wg.Wait()
}
