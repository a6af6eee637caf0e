//go:build overload

package overload

import (
	"context"
	"flag"
	"fmt"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

var loadDuration = flag.Duration("load-duration", 10*time.Minute, "duration of the saturating load")

const (
	topic = "overload"
	// observationTime exceeds the longest extended election timeout.
	observationTime = 13 * time.Second
)

func TestPauseOfAllNodesCausesNoElection(t *testing.T) {
	c := startCluster(t, 1000)
	before := electionsWon(t, c)
	for _, pause := range []time.Duration{2 * time.Second, 5 * time.Second, 10 * time.Second} {
		for _, n := range c.Nodes {
			n.Pause()
		}
		elapse(t, pause)
		for _, n := range c.Nodes {
			n.Resume()
		}
		elapse(t, observationTime)
		if elections := electionsWon(t, c) - before; elections != 0 {
			t.Fatalf("a pause of %v caused %d elections, want 0", pause, elections)
		}
	}
}

func TestSaturationCausesNoElection(t *testing.T) {
	const partitions, busyLoops = 1000, 8
	c := startCluster(t, partitions)
	before := electionsWon(t, c)
	ctx, cancel := context.WithTimeout(t.Context(), *loadDuration)
	t.Cleanup(cancel)
	for range busyLoops {
		// The loop also ends if the test process is killed.
		loop := exec.CommandContext(ctx, "sh", "-c", "while kill -0 $PPID; do :; done")
		if err := loop.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = loop.Wait() })
	}
	produceUntil(t, c, partitions, ctx.Done())
	if elections := electionsWon(t, c) - before; elections != 0 {
		t.Errorf("%v of saturation caused %d elections, want 0", *loadDuration, elections)
	}
}

func TestKillChangesNoUnrelatedTerm(t *testing.T) {
	const partitions = 10_000
	c := startCluster(t, partitions)
	victim, leaders, before := c.Controller(), c.WaitLeaders(topic), c.LeaderEpochs(topic)
	done := make(chan struct{})
	kill := time.AfterFunc(5*time.Second, func() {
		defer close(done)
		victim.Kill()
		elapse(t, observationTime)
	})
	defer kill.Stop()
	produceUntil(t, c, partitions, done)
	var lost, terms, unrelated int32
	for p, epoch := range c.LeaderEpochs(topic) {
		if leaders[p] == victim.ID {
			lost, terms = lost+1, terms+epoch-before[p]
		} else if epoch != before[p] {
			unrelated++
		}
	}
	t.Logf("replacing %d leaders took %d terms", lost, terms)
	if unrelated > 0 {
		t.Errorf("%d partitions that the killed node did not lead changed their term, want 0", unrelated)
	}
}

// elapse waits for the duration of a fault or an observation. Polling would wake the idle replicas.
func elapse(t *testing.T, d time.Duration) {
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}

// startCluster returns three nodes with a topic whose leaders the balancer has no reason to move.
func startCluster(t *testing.T, partitions int32) *cluster.Cluster {
	c := cluster.Start(t, 3, cluster.NoVerify())
	c.CreateTopic(topic, partitions, 3)
	c.WaitTopic(topic, "preferred leaders", func(got kmsg.MetadataResponseTopic) error {
		for _, p := range got.Partitions {
			if p.Leader != p.Replicas[0] {
				return fmt.Errorf("partition %d has leader %d, want %d", p.Partition, p.Leader, p.Replicas[0])
			}
		}
		return nil
	})
	return c
}

// electionsWon waits until all partitions have leaders, and counts the elections of all Raft groups.
func electionsWon(t *testing.T, c *cluster.Cluster) (total uint64) {
	partitions := len(c.WaitLeaders(topic))
	for _, n := range c.Nodes {
		metrics, err := n.Metrics(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		total += metrics.Count("troupe_raft_election_duration_seconds")
	}
	if total < uint64(partitions) {
		t.Fatalf("the metrics report %d elections for %d partitions", total, partitions)
	}
	return total
}

// produceUntil writes to all partitions as fast as possible until done is closed. Every write must succeed.
func produceUntil(t *testing.T, c *cluster.Cluster, partitions int, done <-chan struct{}) {
	client := c.Client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	ctx, cancel := context.WithTimeout(t.Context(), *loadDuration+2*time.Minute)
	defer cancel()
	var failure atomic.Pointer[error]
	onResponse := func(_ *kgo.Record, err error) {
		if err != nil {
			failure.CompareAndSwap(nil, &err)
		}
	}
	for sent, value := 0, make([]byte, 100); ; sent++ {
		select {
		case <-done:
			onResponse(nil, client.Flush(ctx))
			if err := failure.Load(); err != nil {
				t.Errorf("produce: %v", *err)
			}
			t.Logf("produced %d records", sent)
			return
		default:
			client.Produce(ctx, &kgo.Record{Partition: int32(sent % partitions), Value: value}, onResponse)
		}
	}
}
